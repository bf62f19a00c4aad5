watchNamespace: [a]

watchNamespaces: [team-a, team-b]
crds: {install: false}
rbac: {aggregate: false}
replicas: 1

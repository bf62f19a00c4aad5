memberDefaults: {imagePullSecret: registry}

spec: {replicas: 1, storage: {size: 64Mi}, tls: {client: {mode: Disabled}, peer: {mode: Disabled}}}
keepOnUninstall: false

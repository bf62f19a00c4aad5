# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: externaletcds.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: ExternalEtcd
    plural: externaletcds
    singular: externaletcd
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.backup.lastSuccessfulBackup
      name: Last backup
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for ExternalEtcdSpec via `CustomResource`
        properties:
          spec:
            description: |-
              An etcd that is managed by other means, such as kubeadm. EtcdBackups and EtcdBackupSchedules can refer to it. The
              operator only reads from it.
            properties:
              clientSecretRef:
                description: A Secret with `ca.crt`, and with `tls.crt` and `tls.key` if etcd requires a client certificate.
                nullable: true
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              clusterId:
                description: 'The cluster ID that the endpoints must have, hexadecimal. Default: the first one that the operator has seen.'
                nullable: true
                pattern: ^[1-9a-f][0-9a-f]{0,15}$
                type: string
              endpoints:
                description: Client URLs of the members, such as `https://10.0.0.1:2379`. List each member, not a load balancer.
                items:
                  maxLength: 512
                  pattern: ^https?://[^/@, ]+:[0-9]{1,5}$
                  type: string
                maxItems: 16
                minItems: 1
                type: array
              image:
                description: |-
                  The image that verifies backups, with `etcd` and `etcdutl` in `/usr/local/bin`. Use the version with which you
                  would restore them. Default: Taffrail's member image.
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              imagePullSecrets:
                description: Pull secrets for the pods that back up this etcd.
                items:
                  description: LocalObjectReference contains enough information to let you locate the referenced object inside the same namespace.
                  properties:
                    name:
                      description: 'Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                      type: string
                  required:
                  - name
                  type: object
                type: array
              rootSecretRef:
                description: A Secret with the `password` of root, or with the `username` and `password` of another user with the role root.
                nullable: true
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
            required:
            - endpoints
            type: object
            x-kubernetes-validations:
            - message: either all endpoints use https and clientSecretRef is set, or all use http and it is not
              rule: self.endpoints.all(url, url.startsWith('https://') == has(self.clientSecretRef))
          status:
            description: |-
              What the operator has last seen. It omits revisions and sizes, because this status may be stored in the etcd that it
              describes, so that each update would cause another one.
            nullable: true
            properties:
              alarms:
                description: 'Active alarms: `NOSPACE`, `CORRUPT`.'
                items:
                  type: string
                type: array
              backup:
                description: A summary of its backups.
                nullable: true
                properties:
                  lastBackupName:
                    description: Name of the newest good EtcdBackup.
                    nullable: true
                    type: string
                  lastFailedBackup:
                    description: When the last failed backup ended (RFC 3339).
                    nullable: true
                    type: string
                  lastFailure:
                    description: Why that backup failed.
                    nullable: true
                    type: string
                  lastRevision:
                    description: Revision of the newest good backup.
                    format: int64
                    nullable: true
                    type: integer
                  lastSuccessfulBackup:
                    description: When the newest good backup was completed (RFC 3339).
                    nullable: true
                    type: string
                  lastVerifiedBackup:
                    description: When a backup was last verified (RFC 3339).
                    nullable: true
                    type: string
                  message:
                    default: ''
                    type: string
                  ready:
                    default: false
                    description: Status of the condition BackupReady. `reason` and `message` belong to it.
                    type: boolean
                  reason:
                    default: ''
                    type: string
                type: object
              certificates:
                description: When the client certificate expires. The operator does not renew it.
                items:
                  description: When a certificate expires.
                  properties:
                    name:
                      description: client-ca, peer-ca, server, peer, client or operator.
                      type: string
                    notAfter:
                      description: When it expires (RFC 3339).
                      type: string
                    rotation:
                      description: The current step of a CA rotation, if one is in progress.
                      nullable: true
                      type: string
                  required:
                  - name
                  - notAfter
                  type: object
                type: array
              clusterId:
                description: ID of the cluster that is backed up, hexadecimal. Only `spec.clusterId` changes it.
                nullable: true
                type: string
              conditions:
                description: '`Ready`: backups can be taken. `BackupReady`: as for an EtcdCluster.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              members:
                description: One entry for each endpoint.
                items:
                  description: The member behind one endpoint.
                  properties:
                    endpoint:
                      description: Its URL from the spec.
                      type: string
                    error:
                      description: Why no snapshot can be taken from it.
                      nullable: true
                      type: string
                    id:
                      description: Its member ID, hexadecimal.
                      nullable: true
                      type: string
                    role:
                      description: '`leader`, `follower` or `learner`.'
                      nullable: true
                      type: string
                    version:
                      description: Its etcd version.
                      nullable: true
                      type: string
                  required:
                  - endpoint
                  type: object
                type: array
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              operator:
                description: The operator that backs up this etcd.
                nullable: true
                properties:
                  answeredAt:
                    description: When it last answered another operator.
                    nullable: true
                    type: string
                  askedAt:
                    description: Since when another operator has waited for an answer. After five minutes, that one takes over.
                    nullable: true
                    type: string
                  namespace:
                    description: The namespace of its Lease, which is usually where it is installed.
                    type: string
                required:
                - namespace
                type: object
              version:
                description: The etcd version of the leader, or of another member if the leader is not among the endpoints.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: ExternalEtcd
        type: object
        x-kubernetes-validations:
        - message: the name of an ExternalEtcd may have at most 63 characters
          rule: size(self.metadata.name) <= 63
    served: true
    storage: true
    subresources:
      status: {}

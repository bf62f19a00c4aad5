# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdusers.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdUser
    plural: etcdusers
    singular: etcduser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.name
      name: User
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdUserSpec via `CustomResource`
        properties:
          spec:
            description: A user in the etcd of an EtcdCluster.
            properties:
              clusterRef:
                description: An EtcdCluster in the same namespace.
                properties:
                  name:
                    description: Name of the EtcdCluster.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              deletionPolicy:
                default: Delete
                description: |-
                  What happens to the user in etcd when this object is deleted. `Delete`: it is deleted. `Retain`: it stays and is
                  no longer managed.
                enum:
                - Delete
                - Retain
                type: string
              noPassword:
                description: The user has no password and authenticates with a client certificate whose common name is the user's name.
                type: boolean
              passwordSecretRef:
                description: The user's password. When the Secret changes, the operator changes the password in etcd.
                nullable: true
                properties:
                  key:
                    default: password
                    description: Key in the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - name
                type: object
              roles:
                description: Names of the user's roles in etcd. Roles that are not listed are revoked.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: must not contain a role twice
                  rule: self.all(one, self.exists_one(other, other == one))
              userName:
                description: 'Name in etcd. Default: the name of this object.'
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: the user root is managed by spec.auth of the EtcdCluster
                  rule: self != 'root'
            required:
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: 'must have either passwordSecretRef or noPassword: true; without a password, the user authenticates with a certificate whose common name is the user name'
              rule: has(self.passwordSecretRef) != (has(self.noPassword) && self.noPassword)
            - message: 'etcd cannot add a password to a user or remove it: create another EtcdUser'
              rule: has(self.passwordSecretRef) == has(oldSelf.passwordSecretRef)
            - message: 'clusterRef cannot be changed: create another EtcdUser'
              rule: self.clusterRef == oldSelf.clusterRef
            - message: 'userName cannot be changed: create another EtcdUser'
              rule: has(self.userName) == has(oldSelf.userName) && (!has(self.userName) || self.userName == oldSelf.userName)
          status:
            description: The state of an EtcdUser or EtcdRole.
            nullable: true
            properties:
              clusterId:
                description: ID of the etcd cluster that the user or role was created in. In another cluster it is created again.
                nullable: true
                type: string
              conditions:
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
              name:
                description: Name in etcd.
                nullable: true
                type: string
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              passwordHash:
                description: |-
                  Digest of the name and version of the Secret that the current password came from. It reveals nothing about the
                  password.
                nullable: true
                type: string
              recovery:
                description: |-
                  Start time of the last quorum recovery before the user or role was created. After another recovery it is applied
                  again.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: EtcdUser
        type: object
        x-kubernetes-validations:
        - message: the user root is managed by spec.auth of the EtcdCluster
          rule: self.metadata.name != 'root' || has(self.spec.userName)
    served: true
    storage: true
    subresources:
      status: {}

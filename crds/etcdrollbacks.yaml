# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdrollbacks.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdRollback
    plural: etcdrollbacks
    singular: etcdrollback
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.backupName
      name: Backup
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdRollbackSpec via `CustomResource`
        properties:
          spec:
            description: Rolls an EtcdCluster back to a backup, once. Everything that was written after the backup is lost.
            properties:
              acceptDataLoss:
                description: Confirms whose data may be lost. The rollback fails if the cluster does not match.
                properties:
                  clusterId:
                    description: |-
                      `status.clusterId` of the EtcdCluster, which each rollback changes. Omit it only if a failed rollback has left the
                      cluster without one.
                    maxLength: 16
                    minLength: 1
                    nullable: true
                    type: string
                  clusterUid:
                    description: '`metadata.uid` of the EtcdCluster. It changes when the object is recreated, even over the same volumes.'
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - clusterUid
                type: object
              backupName:
                description: An EtcdBackup in this namespace.
                maxLength: 253
                minLength: 1
                type: string
              backupOf:
                description: The EtcdCluster that the backup belongs to, if it is another one.
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
              cancel:
                description: Cancels the rollback if it is still `Pending`.
                type: boolean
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
              deadline:
                description: 'The rollback fails if it is still `Pending` at this time (RFC 3339). Default: one hour after its creation.'
                format: date-time
                nullable: true
                type: string
              history:
                description: 'With `scheduleName`: the history to restore. Needed only if several have the wanted moment.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
              scheduleName:
                description: 'Instead of `backupName`: an EtcdBackupSchedule in this namespace. The backup for `until` is chosen from its store.'
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
              until:
                description: Also restore the changes after the backup, up to this revision or moment.
                nullable: true
                properties:
                  revision:
                    description: The last revision to restore.
                    format: int64
                    minimum: 1.0
                    nullable: true
                    type: integer
                  time:
                    description: 'The last moment to restore (RFC 3339). In the future: everything that is stored.'
                    format: date-time
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: must have either revision or time
                  rule: has(self.revision) != has(self.time)
            required:
            - acceptDataLoss
            - clusterRef
            type: object
            x-kubernetes-validations:
            - message: must have either backupName, or scheduleName with until and optionally history
              rule: 'has(self.backupName) ? !has(self.scheduleName) && !has(self.history) : has(self.scheduleName) && has(self.until)'
          status:
            description: The state of a rollback.
            nullable: true
            properties:
              completedAt:
                description: When it reached a final phase (RFC 3339).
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
              message:
                default: ''
                description: What happened, what it is waiting for, or what to do.
                type: string
              phase:
                default: Pending
                description: |-
                  `Pending`: the cluster is unchanged, see `message`. `Running`: its members are stopped and the backup is
                  restored. `Succeeded`, `Failed` and `Cancelled` are final.
                enum:
                - Pending
                - Running
                - Succeeded
                - Failed
                - Cancelled
                type: string
              reason:
                default: ''
                description: The reason in one word.
                type: string
            type: object
        required:
        - spec
        title: EtcdRollback
        type: object
        x-kubernetes-validations:
        - message: 'only cancel, deadline and backupOf can be changed: create another EtcdRollback'
          rule: self.spec.clusterRef == oldSelf.spec.clusterRef && self.spec.acceptDataLoss == oldSelf.spec.acceptDataLoss && has(self.spec.backupName) == has(oldSelf.spec.backupName) && (!has(self.spec.backupName) || self.spec.backupName == oldSelf.spec.backupName) && has(self.spec.scheduleName) == has(oldSelf.spec.scheduleName) && (!has(self.spec.scheduleName) || self.spec.scheduleName == oldSelf.spec.scheduleName) && has(self.spec.history) == has(oldSelf.spec.history) && (!has(self.spec.history) || self.spec.history == oldSelf.spec.history) && has(self.spec.until) == has(oldSelf.spec.until) && (!has(self.spec.until) || self.spec.until == oldSelf.spec.until)
    served: true
    storage: true
    subresources:
      status: {}

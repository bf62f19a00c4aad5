# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: etcdmembers.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdMember
    plural: etcdmembers
    shortNames:
    - etcdm
    singular: etcdmember
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterName
      name: Cluster
      type: string
    - jsonPath: .spec.memberId
      name: ID
      type: string
    - jsonPath: .status.role
      name: Role
      type: string
    - jsonPath: .status.healthy
      name: Healthy
      type: boolean
    - jsonPath: .status.version
      name: Version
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
        description: Auto-generated derived type for EtcdMemberSpec via `CustomResource`
        properties:
          spec:
            description: One member of an EtcdCluster. The operator creates and deletes these objects; do not edit them.
            properties:
              className:
                description: Storage class of the member's volume. When the cluster's class changes, the member is replaced.
                nullable: true
                type: string
              clusterName:
                description: Name of the EtcdCluster.
                maxLength: 253
                minLength: 1
                type: string
              forceNewCluster:
                description: Start the member once with `--force-new-cluster`, to recover from a lost quorum.
                type: boolean
              initialCluster:
                description: The value of `--initial-cluster` for the first start.
                nullable: true
                type: string
              leaving:
                description: Why the member is being removed. Set before it is removed from etcd.
                nullable: true
                properties:
                  message:
                    default: ''
                    description: Details for people.
                    maxLength: 1024
                    type: string
                  reason:
                    description: |-
                      `ScaleIn`: the cluster was scaled in. `Replaced`: a new member replaces it after a change, or because you asked
                      for it. `Lost`: it was unavailable for too long. `DataLost`: its data are lost or cannot be read. `Corrupt`: its
                      data differ from those of the other members. `Stuck`: it never became a voter. `QuorumRecovery`: the cluster
                      continued with another member. `RolledBack`: the cluster was rolled back to a backup. After the last two, its
                      volume is kept.
                    enum:
                    - ScaleIn
                    - Replaced
                    - Lost
                    - DataLost
                    - Corrupt
                    - Stuck
                    - QuorumRecovery
                    - RolledBack
                    type: string
                required:
                - reason
                type: object
              memberId:
                description: etcd's member ID, hexadecimal. Set once the member is in etcd's member list.
                nullable: true
                type: string
              peerUrl:
                description: The member's peer URL, by which the operator finds it in etcd's member list.
                maxLength: 512
                minLength: 1
                type: string
              restoredFrom:
                description: Key of the backup that was restored to the member's volume before its first start.
                nullable: true
                type: string
              seed:
                description: Whether this member starts a new cluster.
                type: boolean
              serial:
                description: The number at the end of the member's name. It is never used twice in a cluster.
                format: int64
                type: integer
              volumeUid:
                description: |-
                  UID of the volume claim with the member's data. Set before the first start, so that an empty claim of the same
                  name is noticed.
                nullable: true
                type: string
            required:
            - clusterName
            - peerUrl
            - serial
            type: object
            x-kubernetes-validations:
            - message: the cluster, serial number and peer URL of a member cannot be changed
              rule: self.clusterName == oldSelf.clusterName && self.serial == oldSelf.serial && self.peerUrl == oldSelf.peerUrl
          status:
            description: The observed state of a member.
            nullable: true
            properties:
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
              dbSizeBytes:
                description: Size of its database.
                format: int64
                nullable: true
                type: integer
              failingPodHash:
                description: The hash of the configuration with which the member has been failing since `failingSince`.
                nullable: true
                type: string
              failingSince:
                description: |-
                  Since when the member has had a pod but has not been healthy (RFC 3339). `repair.replaceAfterSeconds` counts from
                  this time. It starts again after a pause of the cluster, after the pod could not be created, with a pod of another
                  configuration, and when the member becomes a voter.
                nullable: true
                type: string
              firstHealthy:
                description: When the member became healthy for the first time (RFC 3339).
                nullable: true
                type: string
              healthy:
                default: false
                description: Whether it answers, has a leader, and its pod is ready.
                type: boolean
              reason:
                description: Why the member is not healthy.
                nullable: true
                type: string
              restartsWhenHealthy:
                default: 0
                description: Number of container restarts when the member was last healthy.
                format: int32
                type: integer
              role:
                description: leader, follower or learner.
                nullable: true
                type: string
              unhealthySince:
                description: Since when the member has been unhealthy (RFC 3339).
                nullable: true
                type: string
              version:
                description: The etcd version that it reports.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: EtcdMember
        type: object
    served: true
    storage: true
    subresources:
      status: {}

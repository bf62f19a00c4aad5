# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdbackupschedules.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdBackupSchedule
    plural: etcdbackupschedules
    shortNames:
    - etcdbs
    singular: etcdbackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.template.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastSuccessfulTime
      name: Last success
      type: date
    - jsonPath: .status.nextScheduleTime
      name: Next
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdBackupScheduleSpec via `CustomResource`
        properties:
          spec:
            description: Makes backups of an EtcdCluster or ExternalEtcd on a schedule, and removes old ones.
            properties:
              concurrencyPolicy:
                default: Forbid
                description: |-
                  What to do if the previous backup is still running. `Allow`: run both. `Forbid`: skip the new one. `Replace`:
                  cancel the old one.
                enum:
                - Allow
                - Forbid
                - Replace
                type: string
              failedBackupsHistoryLimit:
                default: 3
                description: Number of failed EtcdBackup objects to keep.
                format: int32
                maximum: 1000.0
                minimum: 0.0
                type: integer
              immediate:
                description: Make the first backup at once.
                type: boolean
              recordChanges:
                description: Also store all changes between the backups, so that the cluster can be restored to any revision or moment.
                nullable: true
                properties:
                  interval:
                    default: 500ms
                    description: |-
                      How long changes wait until they are stored: `500ms`, `5s`. With a shorter time less is lost together with the
                      cluster, and the store gets more requests.
                    maxLength: 16
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a number followed by ms, s or m: 500ms, 5s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m)$')
                type: object
              retention:
                description: |-
                  Which backups to keep in the store: those that match any of these rules. The newest good backup and the newest
                  verified one are always kept. Absent: all are kept.
                nullable: true
                properties:
                  daily:
                    description: The same for days.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  hourly:
                    description: Keep the newest backup of each hour, for this many hours that have one (UTC).
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  last:
                    description: Keep this many of the newest backups.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  monthly:
                    description: The same for months.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  weekly:
                    description: The same for weeks, which begin on Mondays.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  within:
                    description: 'Keep all backups that are younger than this: `72h`, `30d`.'
                    maxLength: 16
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a number followed by m, h, d or w: 72h, 30d'
                      rule: self.matches('^[1-9][0-9]*[mhdw]$')
                  yearly:
                    description: The same for years.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: 'must have at least one rule: remove retention to keep all backups'
                  rule: has(self.last) || has(self.within) || has(self.hourly) || has(self.daily) || has(self.weekly) || has(self.monthly) || has(self.yearly)
              schedule:
                description: A cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.
                maxLength: 128
                minLength: 1
                type: string
              startingDeadlineSeconds:
                description: Skip a backup that could not start within this many seconds after its time.
                format: int64
                minimum: 1.0
                nullable: true
                type: integer
              successfulBackupsHistoryLimit:
                default: 3
                description: 'Number of successful EtcdBackup objects to keep. This does not delete anything from the store: see `retention`.'
                format: int32
                maximum: 1000.0
                minimum: 0.0
                type: integer
              suspend:
                description: Create no backups while this is true.
                type: boolean
              template:
                description: The spec of the backups.
                properties:
                  clusterRef:
                    description: The EtcdCluster or ExternalEtcd to back up, in the same namespace.
                    properties:
                      kind:
                        description: '`EtcdCluster` (default) or `ExternalEtcd`.'
                        enum:
                        - EtcdCluster
                        - ExternalEtcd
                        type: string
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  compression:
                    default: Zstd
                    description: How the snapshot is compressed.
                    enum:
                    - Zstd
                    - None
                    type: string
                  deadlineSeconds:
                    default: 3600
                    description: Seconds after which an attempt is cancelled.
                    format: int64
                    maximum: 604800.0
                    minimum: 10.0
                    type: integer
                  encryption:
                    description: Encrypts backups with age before they leave the pod. Set at least one field.
                    nullable: true
                    properties:
                      identitySecretRef:
                        description: |-
                          A Secret with the key `identity`, which holds lines `AGE-SECRET-KEY-...`. Backups are also encrypted for them.
                          Verification and restore need it to decrypt.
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
                      recipients:
                        description: Public keys (`age1pq1...` or classic `age1...`, not both). The identity of any of them can decrypt the backup.
                        items:
                          maxLength: 1959
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-validations:
                        - message: 'recipients must be public age keys: age1 followed by 58 letters and digits, or age1pq1 followed by 1952'
                          rule: self.all(one, one.matches('^age1[02-9ac-hj-np-z]{58}$') || (size(one) == 1959 && one.matches('^age1pq1[02-9ac-hj-np-z]+$')))
                    type: object
                    x-kubernetes-validations:
                    - message: must have recipients or identitySecretRef
                      rule: has(self.identitySecretRef) || (has(self.recipients) && self.recipients.size() > 0)
                  pod:
                    default: {}
                    description: Settings of the pods that do the work.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      httpsProxy:
                        description: URL of a proxy for object stores with HTTPS, as in the variable HTTPS_PROXY. Members are reached directly.
                        nullable: true
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                      noProxy:
                        description: Hosts and domains that are reached without the proxy, comma-separated, as in the variable NO_PROXY.
                        nullable: true
                        type: string
                      nodeSelector:
                        additionalProperties:
                          type: string
                        type: object
                      resources:
                        description: ResourceRequirements describes the compute resource requirements.
                        nullable: true
                        properties:
                          claims:
                            description: |-
                              Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                              This field depends on the DynamicResourceAllocation feature gate.

                              This field is immutable. It can only be set for containers.
                            items:
                              description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                              properties:
                                name:
                                  description: Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container.
                                  type: string
                                request:
                                  description: Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request.
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                          limits:
                            additionalProperties:
                              description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                              x-kubernetes-int-or-string: true
                            description: 'Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                            type: object
                          requests:
                            additionalProperties:
                              description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                              x-kubernetes-int-or-string: true
                            description: 'Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                            type: object
                        type: object
                      scratchSize:
                        description: 'Size limit of the scratch volume for verification and restore. Default: no limit.'
                        nullable: true
                        type: string
                      seLinuxLevel:
                        description: An SELinux level such as `s0:c100,c200`. Pods that use one volume at the same time need the same one.
                        nullable: true
                        type: string
                      serviceAccountName:
                        description: 'A ServiceAccount with access to the object store, for targets without a Secret. Default: none.'
                        nullable: true
                        type: string
                      tolerations:
                        items:
                          description: The pod this Toleration is attached to tolerates any taint that matches the triple <key,value,effect> using the matching operator <operator>.
                          properties:
                            effect:
                              description: Effect indicates the taint effect to match. Empty means match all taint effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                              type: string
                            key:
                              description: Key is the taint key that the toleration applies to. Empty means match all taint keys. If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                              type: string
                            operator:
                              description: Operator represents a key's relationship to the value. Valid operators are Exists, Equal, Lt, and Gt. Defaults to Equal. Exists is equivalent to wildcard for value, so that a pod can tolerate all taints of a particular category. Lt and Gt perform numeric comparisons (requires feature gate TaintTolerationComparisonOperators).
                              type: string
                            tolerationSeconds:
                              description: TolerationSeconds represents the period of time the toleration (which must be of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default, it is not set, which means tolerate the taint forever (do not evict). Zero and negative values will be treated as 0 (evict immediately) by the system.
                              format: int64
                              type: integer
                            value:
                              description: Value is the taint value the toleration matches to. If the operator is Exists, the value should be empty, otherwise just a regular string.
                              type: string
                          type: object
                        type: array
                    type: object
                  retries:
                    default: 3
                    description: Number of further attempts after a failed one.
                    format: int32
                    maximum: 10.0
                    minimum: 0.0
                    type: integer
                  target:
                    description: Where backups are stored. Set exactly one field.
                    properties:
                      azure:
                        description: Azure Blob Storage.
                        nullable: true
                        properties:
                          account:
                            description: Name of the storage account.
                            maxLength: 24
                            minLength: 3
                            type: string
                          container:
                            maxLength: 63
                            minLength: 3
                            type: string
                          credentialsSecretRef:
                            description: |-
                              A Secret with `accountKey`, or `sasToken`, or `tenantId`, `clientId` and `clientSecret`. Absent: the pod's identity
                              is used.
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
                          endpoint:
                            description: URL of the server, if it is not Azure's.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a URL, for example https://account.blob.core.windows.net
                              rule: isURL(self) && (self.startsWith('http://') || self.startsWith('https://'))
                          prefix:
                            description: Prefix for the names of objects.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a path without a leading slash
                              rule: '!self.startsWith(''/'') && !self.contains(''//'')'
                        required:
                        - account
                        - container
                        type: object
                      gcs:
                        description: Google Cloud Storage.
                        nullable: true
                        properties:
                          bucket:
                            maxLength: 222
                            minLength: 3
                            type: string
                          credentialsSecretRef:
                            description: 'A Secret with `credentials.json`, the key of a service account. Absent: the pod''s identity is used.'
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
                          prefix:
                            description: Prefix for the names of objects.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a path without a leading slash
                              rule: '!self.startsWith(''/'') && !self.contains(''//'')'
                        required:
                        - bucket
                        type: object
                      s3:
                        description: S3, or any compatible object store.
                        nullable: true
                        properties:
                          bucket:
                            maxLength: 63
                            minLength: 3
                            type: string
                          credentialsSecretRef:
                            description: |-
                              A Secret with `accessKeyId` and `secretAccessKey`, and optionally `sessionToken` and `ca.crt`. Absent, or with
                              `ca.crt` alone: the pod's identity is used (`serviceAccountName`).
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
                          endpoint:
                            description: URL of the server, if it is not AWS.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a URL, for example https://s3.example.org
                              rule: isURL(self) && (self.startsWith('http://') || self.startsWith('https://'))
                          forcePathStyle:
                            description: Put the name of the bucket into the path of URLs instead of the host name. Many compatible stores require this.
                            type: boolean
                          kmsKeyId:
                            description: ID or ARN of the key for that. On its own, it means `aws:kms`.
                            maxLength: 2048
                            nullable: true
                            type: string
                          prefix:
                            description: Prefix for the names of objects.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a path without a leading slash
                              rule: '!self.startsWith(''/'') && !self.contains(''//'')'
                          region:
                            description: Region of the bucket.
                            maxLength: 64
                            nullable: true
                            type: string
                          serverSideEncryption:
                            description: 'Asks the store to encrypt each object, as some bucket policies demand: `AES256`, `aws:kms` or `aws:kms:dsse`.'
                            maxLength: 16
                            nullable: true
                            pattern: ^(AES256|aws:kms|aws:kms:dsse)$
                            type: string
                        required:
                        - bucket
                        type: object
                      volume:
                        description: A volume in the same namespace.
                        nullable: true
                        properties:
                          claimName:
                            description: A PersistentVolumeClaim that is used only for backups.
                            maxLength: 253
                            minLength: 1
                            type: string
                          prefix:
                            description: A directory on the volume.
                            maxLength: 512
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: must be a relative path within the volume
                              rule: '!self.startsWith(''/'') && !self.contains(''..'')'
                        required:
                        - claimName
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: must have exactly one of s3, gcs, azure and volume
                      rule: '[has(self.s3), has(self.gcs), has(self.azure), has(self.volume)].filter(one, one).size() == 1'
                  verify:
                    description: 'Verify the backup: restore it into a temporary member and compare the data.'
                    type: boolean
                required:
                - clusterRef
                - target
                type: object
              timeZone:
                description: 'Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.'
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
              verifyEvery:
                default: 0
                description: 'Verify every Nth backup by restoring it into a temporary member. 0: none; 1: all.'
                format: int32
                maximum: 1000.0
                minimum: 0.0
                type: integer
            required:
            - schedule
            - template
            type: object
          status:
            nullable: true
            properties:
              active:
                description: EtcdBackups that are running.
                items:
                  type: string
                type: array
              baseMadeFor:
                description: |-
                  With `spec.recordChanges`: the history of the cluster for which a backup was made at once, because changes can
                  only be applied to a backup of the same history. A restore, for example, begins a new one.
                nullable: true
                type: string
              changes:
                description: Which changes are stored, if `spec.recordChanges` is set.
                nullable: true
                properties:
                  completeSince:
                    description: |-
                      Since when no change is missing, up to `revision` (RFC 3339). Only backups from after this time can be restored
                      together with later changes.
                    nullable: true
                    type: string
                  completeUntil:
                    description: All changes before this time are stored (RFC 3339).
                    nullable: true
                    type: string
                  error:
                    description: Why later changes are not stored. They will be once the reason is gone, unless they are compacted before.
                    nullable: true
                    type: string
                  revision:
                    default: 0
                    description: The last stored revision.
                    format: int64
                    type: integer
                type: object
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
              lastBackup:
                description: Name of the newest good EtcdBackup.
                nullable: true
                type: string
              lastScheduleTime:
                description: When the last backup was due (RFC 3339).
                nullable: true
                type: string
              lastSuccessfulTime:
                description: When the last successful backup was completed (RFC 3339).
                nullable: true
                type: string
              lastVerifiedTime:
                description: When a backup was last verified (RFC 3339).
                nullable: true
                type: string
              nextScheduleTime:
                description: When the next backup is due (RFC 3339).
                nullable: true
                type: string
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              recoverable:
                description: Which moments can be restored from the store, if `spec.recordChanges` or `spec.retention` is set.
                nullable: true
                properties:
                  listedAt:
                    default: ''
                    description: When the store was listed (RFC 3339). Changes that were recorded since then are added once a minute.
                    type: string
                  omitted:
                    default: 0
                    description: Number of ranges between the first and the second one that are not shown. `kubectl taffrail backups` lists all.
                    type: integer
                    minimum: 0.0
                  ranges:
                    description: Oldest first. Moments between two ranges cannot be restored. Empty while retention deletes backups.
                    items:
                      description: Backups that recorded changes connect without a gap, or a single backup.
                      properties:
                        from:
                          description: The first moment (RFC 3339).
                          type: string
                        fromRevision:
                          description: The first revision.
                          format: int64
                          type: integer
                        history:
                          description: The history that the revisions belong to.
                          type: string
                        until:
                          description: The last moment (RFC 3339). It stays at the last change while the cluster is idle.
                          type: string
                        untilRevision:
                          description: The last revision.
                          format: int64
                          type: integer
                      required:
                      - from
                      - fromRevision
                      - history
                      - until
                      - untilRevision
                      type: object
                    type: array
                type: object
              sinceVerified:
                default: 0
                description: Number of backups since the last verified one.
                format: int32
                type: integer
            type: object
        required:
        - spec
        title: EtcdBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: 'the name of a schedule may have at most 52 characters: it becomes part of the names of its backups'
          rule: size(self.metadata.name) <= 52
    served: true
    storage: true
    subresources:
      status: {}

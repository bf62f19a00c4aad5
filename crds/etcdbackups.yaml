# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdbackups.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdBackup
    plural: etcdbackups
    shortNames:
    - etcdb
    singular: etcdbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.artifact.revision
      name: Revision
      type: integer
    - jsonPath: .status.artifact.sizeBytes
      name: Bytes
      type: integer
    - jsonPath: .status.verification.verifiedAt
      name: Verified
      type: date
    - jsonPath: .status.reason
      name: Reason
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdBackupSpec via `CustomResource`
        properties:
          spec:
            description: One backup of an EtcdCluster or ExternalEtcd.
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
          status:
            description: The state of a backup.
            nullable: true
            properties:
              artifact:
                description: What was stored. The manifest beside the object has the same fields.
                nullable: true
                properties:
                  changes:
                    description: Folder in the target for the changes after the snapshot, if the schedule records them.
                    nullable: true
                    type: string
                  clusterId:
                    default: ''
                    description: etcd's cluster ID, hexadecimal.
                    type: string
                  compactRevision:
                    default: 0
                    description: Compaction revision of the member at that time.
                    format: int64
                    type: integer
                  compression:
                    default: Zstd
                    enum:
                    - Zstd
                    - None
                    type: string
                  encrypted:
                    description: Whether the object is encrypted.
                    type: boolean
                  etcdVersion:
                    default: ''
                    description: The etcd version of the member.
                    type: string
                  hashKv:
                    default: 0
                    description: HashKV at that revision, as the member reported it.
                    format: int64
                    type: integer
                  key:
                    default: ''
                    description: Name of the object within the target, without its prefix. The manifest is `<key>.json`.
                    type: string
                  keys:
                    default: 0
                    description: Number of keys at that revision.
                    format: int64
                    type: integer
                  lastRevision:
                    default: 0
                    description: 'The snapshot holds nothing that is later than this revision. 0: unknown.'
                    format: int64
                    type: integer
                  member:
                    default: ''
                    description: The member that the snapshot was taken from.
                    type: string
                  revision:
                    default: 0
                    description: The snapshot holds all data up to this revision, and perhaps a few later changes.
                    format: int64
                    type: integer
                  sha256:
                    default: ''
                    description: SHA-256 of the object, hexadecimal.
                    type: string
                  sizeBytes:
                    default: 0
                    description: Size of the object.
                    format: int64
                    type: integer
                  snapshotBytes:
                    default: 0
                    description: Size of the snapshot in it.
                    format: int64
                    type: integer
                  snapshotSha256:
                    default: ''
                    description: SHA-256 of the snapshot in it, hexadecimal, without the 32 bytes of digest at its end.
                    type: string
                  takenAt:
                    default: ''
                    description: 'RFC 3339: when the snapshot began.'
                    type: string
                  uri:
                    default: ''
                    description: Location of the object, for example `s3://bucket/prefix/key`.
                    type: string
                type: object
              attempts:
                default: 0
                description: Number of attempts so far.
                format: int32
                type: integer
              completedAt:
                description: When the backup was stored or failed (RFC 3339).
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
                description: What happened, and what to do.
                nullable: true
                type: string
              phase:
                default: Pending
                description: |-
                  `Pending`: waiting, see `message`. `Running`: being taken and stored. `Verifying`: stored, and being verified.
                  `Succeeded`: stored. `Failed`: not stored. `Unusable`: stored, but its verification failed. `Expired`: deleted
                  from the store by retention rules.
                enum:
                - Pending
                - Running
                - Succeeded
                - Verifying
                - Failed
                - Unusable
                - Expired
                type: string
              reason:
                description: The reason in one word. `message` says what to do.
                nullable: true
                type: string
              startedAt:
                description: When the first attempt began (RFC 3339).
                nullable: true
                type: string
              verification:
                description: The result of restoring the backup into a temporary member.
                nullable: true
                properties:
                  hashKv:
                    default: 0
                    description: HashKV of the restored member.
                    format: int64
                    type: integer
                  keys:
                    default: 0
                    description: Number of keys of the restored member.
                    format: int64
                    type: integer
                  message:
                    description: The result, or why the verification failed.
                    nullable: true
                    type: string
                  revision:
                    default: 0
                    description: Revision of the restored member.
                    format: int64
                    type: integer
                  verifiedAt:
                    description: When the verification succeeded (RFC 3339).
                    nullable: true
                    type: string
                type: object
            type: object
        required:
        - spec
        title: EtcdBackup
        type: object
        x-kubernetes-validations:
        - message: the name of a backup may have at most 63 characters
          rule: size(self.metadata.name) <= 63
        - message: 'the spec of a backup cannot be changed: create another EtcdBackup'
          rule: self.spec == oldSelf.spec
    served: true
    storage: true
    subresources:
      status: {}

# Generated from the types beside it; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdclusters.etcd.taffrail.dev
spec:
  group: etcd.taffrail.dev
  names:
    kind: EtcdCluster
    plural: etcdclusters
    shortNames:
    - etcd
    singular: etcdcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.doing
      name: Doing
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for EtcdClusterSpec via `CustomResource`
        properties:
          spec:
            description: An etcd cluster. The operator creates its members, repairs them and keeps them as declared.
            properties:
              auth:
                description: Authentication with users and passwords.
                nullable: true
                properties:
                  enabled:
                    description: Whether clients must authenticate. If you disable it again, users and roles stay.
                    type: boolean
                  rootSecretRef:
                    description: |-
                      A Secret with the key `password` for the user root. When the password in it changes, the operator changes it in
                      etcd.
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
                - enabled
                type: object
                x-kubernetes-validations:
                - message: 'rootSecretRef is required: name a Secret with root''s password'
                  rule: '!self.enabled || has(self.rootSecretRef)'
              bootstrap:
                description: What a new cluster starts with. It has no effect on a cluster that exists.
                nullable: true
                properties:
                  adopt:
                    description: Take over a running cluster without downtime.
                    nullable: true
                    properties:
                      cluster:
                        description: The old cluster.
                        properties:
                          clientSecretRef:
                            description: A Secret with the keys `ca.crt`, `tls.crt` and `tls.key`, such as `NAME-client` of another EtcdCluster.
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
                          endpoints:
                            description: |-
                              URLs of its members for clients, such as `https://etcd.example.com:2379`. The snapshot is taken from the first
                              one that has all data.
                            items:
                              maxLength: 512
                              pattern: ^https?://[^/]+$
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                          rootSecretRef:
                            description: A Secret with root's `username` and `password`, if the cluster uses authentication.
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
                        - message: clientSecretRef is required for https endpoints
                          rule: has(self.clientSecretRef) || self.endpoints.all(url, url.startsWith('http://'))
                      switch:
                        default: Manual
                        description: |-
                          When the clients are moved to this cluster. `Manual`: after you have changed this field to `Automatic`.
                          `Automatic`: as soon as this cluster has all data.
                        enum:
                        - Manual
                        - Automatic
                        type: string
                    required:
                    - cluster
                    type: object
                    x-kubernetes-validations:
                    - message: 'a cluster with authentication cannot be adopted by the operator: use the command taffrail adopt'
                      rule: '!has(self.cluster.rootSecretRef)'
                  existingVolumes:
                    description: |-
                      What to do with volumes of a deleted EtcdCluster with the same name. `Adopt`: continue with their data; if there
                      are none, start empty. `Ignore`: start empty and leave them alone. Absent: if there are any, the cluster does
                      not start, unless `restore` or `adopt` is set.
                    enum:
                    - Adopt
                    - Ignore
                    nullable: true
                    type: string
                  restore:
                    description: 'Start with the data of a backup or of a running cluster. Absent: start empty.'
                    nullable: true
                    properties:
                      bumpRevision:
                        default: 1000000000
                        description: |-
                          How much to increase the revision, so that watchers and caches notice the restore and never see a revision
                          twice. 0: not at all.
                        format: int64
                        maximum: 1000000000000.0
                        minimum: 0.0
                        type: integer
                      markCompacted:
                        default: true
                        description: Compact all revisions of the snapshot, so that watchers have to read everything again.
                        type: boolean
                      pod:
                        default: {}
                        description: |-
                          Settings of the pod that restores the backup. The service account, proxy, labels and annotations default to
                          those of the EtcdBackup or schedule.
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
                      source:
                        description: Where to restore from. Set exactly one field.
                        properties:
                          backupName:
                            description: An EtcdBackup in this namespace.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          cluster:
                            description: |-
                              A running cluster: etcd 3.5 or newer anywhere, or another EtcdCluster. It must be reachable from pods. What is
                              written to it after the snapshot is not copied.
                            nullable: true
                            properties:
                              clientSecretRef:
                                description: A Secret with the keys `ca.crt`, `tls.crt` and `tls.key`, such as `NAME-client` of another EtcdCluster.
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
                              endpoints:
                                description: |-
                                  URLs of its members for clients, such as `https://etcd.example.com:2379`. The snapshot is taken from the first
                                  one that has all data.
                                items:
                                  maxLength: 512
                                  pattern: ^https?://[^/]+$
                                  type: string
                                maxItems: 16
                                minItems: 1
                                type: array
                              rootSecretRef:
                                description: A Secret with root's `username` and `password`, if the cluster uses authentication.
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
                            - message: clientSecretRef is required for https endpoints
                              rule: has(self.clientSecretRef) || self.endpoints.all(url, url.startsWith('http://'))
                          folder:
                            description: |-
                              The folder of a schedule in a store: its newest intact backup and all recorded changes, or the moment in `until`.
                              It needs no EtcdBackup or EtcdBackupSchedule.
                            nullable: true
                            properties:
                              encryption:
                                description: 'How to decrypt the backups: only `identitySecretRef` is used.'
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
                              history:
                                description: The history to restore, as `kubectl taffrail backups` prints it. Needed only if several have the wanted moment.
                                maxLength: 64
                                minLength: 1
                                nullable: true
                                type: string
                              path:
                                description: '`NAMESPACE/CLUSTER/SCHEDULE`, without the target''s prefix.'
                                maxLength: 1024
                                minLength: 1
                                type: string
                              target:
                                description: The store that contains the folder.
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
                            required:
                            - path
                            - target
                            type: object
                          object:
                            description: 'An object in a store: a backup whose EtcdBackup was deleted, or a plain snapshot of any etcd.'
                            nullable: true
                            properties:
                              encryption:
                                description: 'How to decrypt the object: only `identitySecretRef` is used.'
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
                              key:
                                description: |-
                                  Name of the object within the target, without its prefix. If there is a manifest beside it (`<key>.json`), the
                                  backup is checked against it. Otherwise it is a plain snapshot, as `etcdctl snapshot save` writes it.
                                maxLength: 1024
                                minLength: 1
                                type: string
                              target:
                                description: The store that contains the object.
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
                            required:
                            - key
                            - target
                            type: object
                          scheduleName:
                            description: The newest good backup of an EtcdBackupSchedule in this namespace. If no EtcdBackup fits, its store is searched.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: must have exactly one of backupName, scheduleName, folder, object and cluster
                          rule: '[has(self.backupName), has(self.scheduleName), has(self.folder), has(self.object), has(self.cluster)].filter(one, one).size() == 1'
                      until:
                        description: |-
                          Also restore the changes after the backup, up to this revision or moment. The backup's schedule must have
                          `recordChanges`. With `scheduleName`, the newest backup from before is used.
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
                    - source
                    type: object
                    x-kubernetes-validations:
                    - message: 'a running cluster is copied as it is now: until is for backups'
                      rule: '!has(self.until) || !has(self.source.cluster)'
                type: object
                x-kubernetes-validations:
                - message: must have either restore or adopt, not both
                  rule: '!(has(self.restore) && has(self.adopt))'
              compaction:
                description: 'When old revisions are removed. Absent: clients do it, as kube-apiserver does.'
                nullable: true
                properties:
                  mode:
                    description: '`Periodic`: by time. `Revision`: by number of revisions.'
                    enum:
                    - Periodic
                    - Revision
                    type: string
                  retention:
                    description: 'What to keep: a time such as `8h` for Periodic, or a number of revisions for Revision.'
                    maxLength: 32
                    minLength: 1
                    type: string
                required:
                - mode
                - retention
                type: object
                x-kubernetes-validations:
                - message: retention must be a duration such as 8h for mode Periodic, or a number of revisions for mode Revision
                  rule: 'self.mode == ''Periodic'' ? self.retention.matches(''^([0-9]+(ns|us|ms|s|m|h))+$|^[0-9]+$'') : self.retention.matches(''^[0-9]+$'')'
              connectionSecrets:
                description: Additional Secrets for your applications, with certificates and endpoints under the names that they expect.
                items:
                  description: A Secret for applications that expect other key names than `ca.crt`, `tls.crt` and `tls.key`.
                  properties:
                    keys:
                      additionalProperties:
                        type: string
                      description: |-
                        The keys of the Secret, and what each contains: `ca.crt`, `tls.crt`, `tls.key`, `endpoints` (URLs of the
                        members, separated by commas) or `service` (URL of the client Service).
                      maxProperties: 16
                      type: object
                      x-kubernetes-validations:
                      - message: values must be ca.crt, tls.crt, tls.key, endpoints or service
                        rule: self.all(k, self[k] in ['ca.crt', 'tls.crt', 'tls.key', 'endpoints', 'service'])
                    name:
                      description: Name of the Secret to create.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                  required:
                  - keys
                  - name
                  type: object
                maxItems: 16
                type: array
              defragmentation:
                description: 'When members are defragmented. Absent: only when you create an EtcdDefragmentation.'
                nullable: true
                properties:
                  minFreeBytes:
                    description: Skip members with fewer bytes that are allocated but not in use.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a quantity: 256Mi'
                      rule: isQuantity(self)
                  minFreePercent:
                    description: Skip members with a lower percentage of allocated space that is not in use.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  minQuotaPercent:
                    description: Skip members that have allocated a lower percentage of the quota.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  schedule:
                    description: A cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.
                    maxLength: 128
                    minLength: 1
                    type: string
                  suspend:
                    description: Start no scheduled defragmentations while this is true.
                    type: boolean
                  timeZone:
                    description: 'Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.'
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - schedule
                type: object
              image:
                description: |-
                  Image of the members: Taffrail, or a stock etcd of `version`. Default: Taffrail, in the release of the operator.
                  Stock etcd cannot read a volume on which Taffrail has run: to change between them, restore a backup.
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: must be the name of an image
                  rule: '!self.contains('' '')'
              options:
                additionalProperties:
                  type: string
                description: Flags for etcd, without leading dashes. Flags that the operator sets itself are refused.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: 'flags must be written without leading dashes: heartbeat-interval'
                  rule: self.all(k, k.matches('^[a-z][-a-z0-9]*$'))
                - message: 'contains a flag that the operator sets itself: use the corresponding field of the spec'
                  rule: self.all(k, !(k in ['name', 'data-dir', 'wal-dir', 'initial-cluster', 'initial-cluster-state', 'initial-cluster-token', 'initial-advertise-peer-urls', 'listen-peer-urls', 'listen-client-urls', 'listen-client-http-urls', 'advertise-client-urls', 'listen-metrics-urls', 'force-new-cluster', 'config-file', 'unsafe-no-fsync', 'discovery', 'discovery-srv', 'auto-tls', 'peer-auto-tls', 'quota-backend-bytes', 'auto-compaction-mode', 'auto-compaction-retention']) && !k.matches('^(peer-)?(cert-file|key-file|trusted-ca-file|client-cert-auth|client-cert-file|client-key-file)$'))
              paused:
                description: |-
                  While this is true, the operator does not change or repair members. It still updates the status, renews
                  certificates and applies `auth`.
                type: boolean
              podTemplate:
                default:
                  metadata: {}
                description: Settings for the members' pods. The operator sets everything else.
                properties:
                  affinity:
                    description: Affinity is a group of affinity scheduling rules.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node matches the corresponding matchExpressions; the node(s) with the highest sum are the most preferred.
                            items:
                              description: An empty preferred scheduling term matches all objects with implicit weight 0 (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is also a no-op).
                              properties:
                                preference:
                                  description: A node selector term, associated with the corresponding weight.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  description: Weight associated with matching the corresponding nodeSelectorTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to an update), the system may or may not try to eventually evict the pod from its node.
                            properties:
                              nodeSelectorTerms:
                                description: Required. A list of node selector terms. The terms are ORed.
                                items:
                                  description: A null or empty node selector term matches no objects. The requirements of them are ANDed. The TopologySelectorTerm type implements a subset of the NodeSelectorTerm.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Describes pod affinity scheduling rules (e.g. co-locate this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the anti-affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling anti-affinity expressions, etc.), compute a sum by iterating through the elements of this field and subtracting "weight" from the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the anti-affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the anti-affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  env:
                    description: |-
                      Environment variables of the member. Names that begin with ETCD_ are reserved, except
                      ETCD_COMPATIBILITY_VERSION.
                    items:
                      description: An environment variable.
                      properties:
                        name:
                          maxLength: 256
                          minLength: 1
                          type: string
                        value:
                          default: ''
                          maxLength: 4096
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-validations:
                    - message: variables ETCD_* are not allowed; set etcd's flags in spec.options
                      rule: self.all(e, !e.name.startsWith('ETCD_') || e.name == 'ETCD_COMPATIBILITY_VERSION')
                  imagePullPolicy:
                    description: Always, IfNotPresent or Never.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: must be Always, IfNotPresent or Never
                      rule: self in ['Always', 'IfNotPresent', 'Never']
                  imagePullSecrets:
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
                  metadata:
                    default: {}
                    description: Additional labels and annotations.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional annotations.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: must not contain annotations of etcd.taffrail.dev, which are reserved for the operator
                          rule: self.all(k, !k.startsWith('etcd.taffrail.dev/'))
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional labels.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: must not contain app.kubernetes.io/name, app.kubernetes.io/managed-by or labels of etcd.taffrail.dev, which are reserved for the operator
                          rule: self.all(k, !k.startsWith('etcd.taffrail.dev/') && k != 'app.kubernetes.io/name' && k != 'app.kubernetes.io/managed-by')
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    type: object
                  priorityClassName:
                    nullable: true
                    type: string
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
                  runAsUser:
                    description: 'The user that members run as, and the group that owns their volumes. Default: 65532.'
                    format: int64
                    maximum: 2147483647.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  runtimeClassName:
                    nullable: true
                    type: string
                  schedulerName:
                    nullable: true
                    type: string
                  terminationGracePeriodSeconds:
                    description: 'Seconds that a member has to shut down. Default: 30.'
                    format: int64
                    maximum: 3600.0
                    minimum: 1.0
                    nullable: true
                    type: integer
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
                  topologySpreadConstraints:
                    description: 'Default: members are spread over zones and nodes if possible. An empty list disables that.'
                    items:
                      description: TopologySpreadConstraint specifies how to spread matching pods among the given topology.
                      properties:
                        labelSelector:
                          description: LabelSelector is used to find matching pods. Pods that match this label selector are counted to determine the number of pods in their corresponding topology domain.
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          type: array
                        maxSkew:
                          description: 'MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It''s a required field. Default value is 1 and 0 is not allowed.'
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          type: string
                        topologyKey:
                          description: TopologyKey is the key of node labels. Nodes that have a label with this key and identical values are considered to be in the same topology. We consider each <key, value> as a "bucket", and try to put balanced number of pods into each bucket. We define a domain as a particular instance of a topology. Also, we define an eligible domain as a domain whose nodes meet the requirements of nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each Node is a domain of that topology. And, if TopologyKey is "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    nullable: true
                    type: array
                type: object
              quorumRecovery:
                default: Manual
                description: |-
                  What the operator may do after a majority of the members is lost. `Disabled`: nothing. `Manual`: you choose the
                  member to continue with, by the annotations `etcd.taffrail.dev/recover-from` and
                  `etcd.taffrail.dev/accept-data-loss`. `Automatic`: the operator also chooses it itself, once so many volumes are
                  lost that the quorum cannot return.
                enum:
                - Disabled
                - Manual
                - Automatic
                type: string
              quota:
                description: 'Maximum size of the data (`--quota-backend-bytes`). Default: 2Gi, as in etcd.'
                maxLength: 32
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'must be a quantity: 4Gi'
                  rule: isQuantity(self)
              repair:
                default:
                  replaceAfterSeconds: 300
                description: When the operator replaces or restarts unhealthy members.
                properties:
                  atTargetVersion:
                    description: |-
                      Restart unhealthy members with the changed spec at once, instead of waiting until they are healthy. Use this if
                      the change will cure them.
                    type: boolean
                  replaceAfterSeconds:
                    default: 300
                    description: |-
                      Seconds after which an unhealthy member is replaced, for example because its node is lost or its pod cannot
                      start. 0: never.
                    format: int32
                    maximum: 604800.0
                    minimum: 0.0
                    type: integer
                type: object
              replicas:
                default: 3
                description: Number of members. 0 stops all members and keeps their data.
                format: int32
                maximum: 9.0
                minimum: 0.0
                type: integer
              service:
                default: {}
                description: The Service that clients use.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    type: object
                  externalTrafficPolicy:
                    description: Cluster or Local.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: must be Cluster or Local
                      rule: self in ['Cluster', 'Local']
                  ipFamilies:
                    description: IPv4 or IPv6, or both in order of preference.
                    items:
                      type: string
                    maxItems: 2
                    type: array
                  ipFamilyPolicy:
                    description: SingleStack, PreferDualStack or RequireDualStack.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: must be SingleStack, PreferDualStack or RequireDualStack
                      rule: self in ['SingleStack', 'PreferDualStack', 'RequireDualStack']
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    type: object
                  loadBalancerClass:
                    description: Class of the load balancer. It cannot be changed later.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: Address ranges that may reach the load balancer, for example 10.0.0.0/8.
                    items:
                      maxLength: 64
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  type:
                    description: 'ClusterIP, NodePort or LoadBalancer. Default: ClusterIP.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: must be ClusterIP, NodePort or LoadBalancer
                      rule: self in ['ClusterIP', 'NodePort', 'LoadBalancer']
                type: object
              storage:
                default:
                  size: 8Gi
                  retention:
                    whenScaled: Delete
                    whenDeleted: Retain
                description: The volumes of members.
                properties:
                  className:
                    description: |-
                      Storage class of the volumes. Default: the default class of the Kubernetes cluster. A change replaces the
                      members one at a time.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  retention:
                    default:
                      whenScaled: Delete
                      whenDeleted: Retain
                    description: 'What happens to volume claims that are no longer used. `Retain`: they are kept. `Delete`: they are deleted.'
                    properties:
                      afterRepairSeconds:
                        description: |-
                          With `whenScaled: Delete`: seconds for which the volume claim of a member that the operator gave up is kept. At
                          most three are kept. Default: 86400 (24 hours).
                        format: int32
                        minimum: 0.0
                        nullable: true
                        type: integer
                      whenDeleted:
                        default: Retain
                        description: What happens to the volume claims when the EtcdCluster is deleted.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        default: Delete
                        description: What happens to the volume claim of a member that was removed or replaced. The other members have the same data.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  size:
                    default: 8Gi
                    description: |-
                      Size of each member's volume. It can grow if the storage class allows it, but never shrink. An increase that no
                      volume claim has accepted can be taken back.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'must be a quantity: 8Gi'
                      rule: isQuantity(self)
                    - message: must be at least 64Mi
                      rule: '!isQuantity(self) || quantity(self).compareTo(quantity(''64Mi'')) >= 0'
                type: object
              tls:
                default:
                  client:
                    mode: Operator
                  peer:
                    mode: Operator
                description: TLS for clients and between members.
                properties:
                  client:
                    default:
                      mode: Operator
                    description: TLS for clients.
                    properties:
                      acceptPlaintext:
                        description: Also accept clients without TLS on the same port, while you migrate them to TLS. Only for clients.
                        type: boolean
                      caRotation:
                        description: Change this to any new value to rotate the operator's CA now.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      caValidityDays:
                        description: 'Validity of the operator''s CA in days. It is rotated after two thirds of that time. Default: 3650.'
                        format: int32
                        maximum: 36500.0
                        minimum: 2.0
                        nullable: true
                        type: integer
                      certManager:
                        description: The issuer, for mode CertManager.
                        nullable: true
                        properties:
                          issuerRef:
                            description: The issuer.
                            properties:
                              group:
                                default: cert-manager.io
                                description: API group of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                              kind:
                                default: Issuer
                                description: Issuer or ClusterIssuer.
                                maxLength: 63
                                minLength: 1
                                type: string
                              name:
                                description: Name of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - issuerRef
                        type: object
                      extraNames:
                        description: Additional DNS names and IP addresses for the members' certificates, for clients outside of Kubernetes.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 32
                        type: array
                      mode:
                        default: Operator
                        description: |-
                          `Operator`: the operator runs a certificate authority for this cluster and rotates it. `CertManager`:
                          cert-manager issues the certificates. `Secrets`: you provide them. `Disabled`: plain HTTP.
                        enum:
                        - Operator
                        - CertManager
                        - Secrets
                        - Disabled
                        type: string
                      secrets:
                        description: Your Secrets, for mode Secrets.
                        nullable: true
                        properties:
                          client:
                            description: Certificate for applications. Required for `tls.client`, not used for `tls.peer`.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          operator:
                            description: |-
                              The operator's client certificate. Default: the same as `client`. If authentication is enabled, put a
                              certificate for the user root here and not into `client`.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          server:
                            description: Certificate of the members.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - server
                        type: object
                      validityDays:
                        description: 'Validity of the operator''s certificates in days. They are renewed after two thirds of that time. Default: 90.'
                        format: int32
                        maximum: 3650.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: the field certManager is required for mode CertManager and not allowed for other modes
                      rule: (self.mode == 'CertManager') == has(self.certManager)
                    - message: the field secrets is required for mode Secrets and not allowed for other modes
                      rule: (self.mode == 'Secrets') == has(self.secrets)
                  peer:
                    default:
                      mode: Operator
                    description: TLS between members. If you enable or disable it, members are replaced one at a time.
                    properties:
                      acceptPlaintext:
                        description: Also accept clients without TLS on the same port, while you migrate them to TLS. Only for clients.
                        type: boolean
                      caRotation:
                        description: Change this to any new value to rotate the operator's CA now.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      caValidityDays:
                        description: 'Validity of the operator''s CA in days. It is rotated after two thirds of that time. Default: 3650.'
                        format: int32
                        maximum: 36500.0
                        minimum: 2.0
                        nullable: true
                        type: integer
                      certManager:
                        description: The issuer, for mode CertManager.
                        nullable: true
                        properties:
                          issuerRef:
                            description: The issuer.
                            properties:
                              group:
                                default: cert-manager.io
                                description: API group of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                              kind:
                                default: Issuer
                                description: Issuer or ClusterIssuer.
                                maxLength: 63
                                minLength: 1
                                type: string
                              name:
                                description: Name of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - issuerRef
                        type: object
                      extraNames:
                        description: Additional DNS names and IP addresses for the members' certificates, for clients outside of Kubernetes.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 32
                        type: array
                      mode:
                        default: Operator
                        description: |-
                          `Operator`: the operator runs a certificate authority for this cluster and rotates it. `CertManager`:
                          cert-manager issues the certificates. `Secrets`: you provide them. `Disabled`: plain HTTP.
                        enum:
                        - Operator
                        - CertManager
                        - Secrets
                        - Disabled
                        type: string
                      secrets:
                        description: Your Secrets, for mode Secrets.
                        nullable: true
                        properties:
                          client:
                            description: Certificate for applications. Required for `tls.client`, not used for `tls.peer`.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          operator:
                            description: |-
                              The operator's client certificate. Default: the same as `client`. If authentication is enabled, put a
                              certificate for the user root here and not into `client`.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          server:
                            description: Certificate of the members.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - server
                        type: object
                      validityDays:
                        description: 'Validity of the operator''s certificates in days. They are renewed after two thirds of that time. Default: 90.'
                        format: int32
                        maximum: 3650.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: the field certManager is required for mode CertManager and not allowed for other modes
                      rule: (self.mode == 'CertManager') == has(self.certManager)
                    - message: the field secrets is required for mode Secrets and not allowed for other modes
                      rule: (self.mode == 'Secrets') == has(self.secrets)
                type: object
              updates:
                description: 'Conditions for restarting members: a backup, a maintenance window, or a confirmation.'
                nullable: true
                properties:
                  backupSchedule:
                    description: |-
                      Name of an EtcdBackupSchedule of this cluster, which may be suspended. Before members start with another image
                      or etcd version, the operator makes a backup with the settings of that schedule, and waits for it.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  confirmedRelease:
                    description: |-
                      Restarts because of a new operator release wait until you set this to that release, for example `0.2.0`. Absent:
                      no confirmation is needed.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                  window:
                    description: |-
                      When members may restart because of a new operator release, if it builds their pods differently. Absent: soon
                      after the operator was upgraded. Your own changes to this spec never wait.
                    nullable: true
                    properties:
                      durationMinutes:
                        default: 120
                        description: How long the window is open.
                        format: int32
                        maximum: 10080.0
                        minimum: 10.0
                        type: integer
                      schedule:
                        description: 'When the window opens: a cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.'
                        maxLength: 128
                        minLength: 1
                        type: string
                      timeZone:
                        description: 'Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.'
                        maxLength: 64
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - schedule
                    type: object
                type: object
              version:
                default: 3.7.4
                description: The etcd version of the members. Taffrail members behave like this version.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be an etcd version, for example 3.7.4
                  rule: self.matches('^3[.][0-9]+[.][0-9]+$')
            type: object
            x-kubernetes-validations:
            - message: 'authentication requires TLS for clients, because passwords would be sent unencrypted: set spec.tls.client.mode'
              rule: '!has(self.auth) || !self.auth.enabled || self.tls.client.mode != ''Disabled'''
            - message: 'spec.tls.client.secrets.client is required: the operator is a client as well'
              rule: self.tls.client.mode != 'Secrets' || !has(self.tls.client.secrets) || has(self.tls.client.secrets.client)
            - message: 'spec.tls.peer.acceptPlaintext: is only supported for clients'
              rule: '!has(self.tls.peer.acceptPlaintext) || !self.tls.peer.acceptPlaintext'
            - message: spec.tls.client.acceptPlaintext requires TLS for clients
              rule: '!has(self.tls.client.acceptPlaintext) || !self.tls.client.acceptPlaintext || self.tls.client.mode != ''Disabled'''
            - message: 'spec.quota must not be larger than spec.storage.size: the disk would be full before the quota is reached'
              rule: '!has(self.quota) || !isQuantity(self.quota) || !isQuantity(self.storage.size) || quantity(self.quota).compareTo(quantity(self.storage.size)) <= 0'
          status:
            description: |-
              The observed state. The operator computes it on each reconcile, except for `nextSerial`, `clusterId`, `recovery` and
              `access`, which it needs to keep.
            nullable: true
            properties:
              access:
                description: Users and roles in etcd that the operator manages for EtcdUsers and EtcdRoles.
                nullable: true
                properties:
                  roles:
                    description: Managed roles.
                    items:
                      description: One user or role in etcd, and the object that it belongs to.
                      properties:
                        deletionPolicy:
                          default: Delete
                          description: What happens in etcd when the object is deleted.
                          enum:
                          - Delete
                          - Retain
                          type: string
                        name:
                          description: Name in etcd.
                          type: string
                        object:
                          default: ''
                          description: Name of the EtcdUser or EtcdRole.
                          type: string
                        uid:
                          default: ''
                          description: UID of the EtcdUser or EtcdRole.
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 1024
                    type: array
                  users:
                    description: Managed users.
                    items:
                      description: One user or role in etcd, and the object that it belongs to.
                      properties:
                        deletionPolicy:
                          default: Delete
                          description: What happens in etcd when the object is deleted.
                          enum:
                          - Delete
                          - Retain
                          type: string
                        name:
                          description: Name in etcd.
                          type: string
                        object:
                          default: ''
                          description: Name of the EtcdUser or EtcdRole.
                          type: string
                        uid:
                          default: ''
                          description: UID of the EtcdUser or EtcdRole.
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 1024
                    type: array
                type: object
              adoption:
                description: How far this cluster is with taking over a running one.
                nullable: true
                properties:
                  error:
                    description: Why the last attempt failed. The operator tries again.
                    nullable: true
                    type: string
                  keys:
                    default: 0
                    description: Number of keys on this cluster.
                    format: int64
                    type: integer
                  phase:
                    default: Starting
                    description: |-
                      `Starting`: this cluster is being created from a snapshot of the old one. `Copying`: every change is copied.
                      `Switched`: the clients use this cluster; before, they use the old one.
                    enum:
                    - Starting
                    - Copying
                    - Switched
                    type: string
                  revision:
                    default: 0
                    description: The last revision of the old cluster that this one has.
                    format: int64
                    type: integer
                  revisionsBehind:
                    default: 0
                    description: How many later revisions the old cluster has.
                    format: int64
                    type: integer
                  revisionsPerSecond:
                    default: 0
                    format: int64
                    type: integer
                  secondsLeft:
                    description: When this cluster will be level, at this rate.
                    format: int64
                    nullable: true
                    type: integer
                  switchedAt:
                    description: When the clients were moved to this cluster (RFC 3339).
                    nullable: true
                    type: string
                type: object
              authEnabled:
                default: false
                description: Whether authentication is enabled in etcd.
                type: boolean
              backup:
                description: A summary of the cluster's backups.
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
                description: When each certificate expires.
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
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              clientSecret:
                description: Secret with `ca.crt`, `tls.crt`, `tls.key` and `endpoints` for applications.
                nullable: true
                type: string
              clusterId:
                description: etcd's cluster ID, hexadecimal. Once it is set, no member can start a new cluster under this name.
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
              doing:
                description: What the operator is doing or waiting for.
                nullable: true
                type: string
              endpoints:
                description: URLs of the members, for clients that balance requests themselves.
                items:
                  type: string
                type: array
              failedRollout:
                description: A configuration with which a member did not start. No other member is restarted with it.
                nullable: true
                properties:
                  member:
                    description: The member that tried it. It returns to `provenPod`.
                    type: string
                  message:
                    description: Why it did not start.
                    type: string
                  podHash:
                    description: Hash of the configuration.
                    type: string
                  replacesMembers:
                    default: false
                    description: The pod could not be scheduled with its volume, so the rollout continues by replacing members.
                    type: boolean
                  retry:
                    description: The value of the annotation `etcd.taffrail.dev/retry-rollout` at the time. Another value starts a new attempt.
                    nullable: true
                    type: string
                required:
                - member
                - message
                - podHash
                type: object
              handledRequests:
                description: |-
                  Requests to lose data that were carried out, or that are older than the cluster. They have no effect if they are
                  applied again with the same confirmation.
                items:
                  type: string
                type: array
              highWaterMark:
                description: A state that the cluster has committed. A member that serves an older one has lost data.
                nullable: true
                properties:
                  image:
                    description: The leader's image and version. Term and index are only compared for the same one.
                    type: string
                  index:
                    description: The leader's applied raft index.
                    format: int64
                    type: integer
                  observedAt:
                    description: When it was observed (RFC 3339).
                    type: string
                  revision:
                    description: The leader's MVCC revision.
                    format: int64
                    type: integer
                  term:
                    description: The leader's raft term.
                    format: int64
                    type: integer
                required:
                - image
                - index
                - observedAt
                - revision
                - term
                type: object
              leader:
                description: Name of the member that leads.
                nullable: true
                type: string
              members:
                description: A summary of each member.
                items:
                  description: A summary of one member.
                  properties:
                    dataLoss:
                      description: The evidence that the member has lost committed data. It is removed from the client Service and replaced.
                      nullable: true
                      type: string
                    dbSizeBytes:
                      description: Size of its database.
                      format: int64
                      nullable: true
                      type: integer
                    endpoint:
                      description: Its URL for clients.
                      nullable: true
                      type: string
                    healthy:
                      default: false
                      type: boolean
                    id:
                      description: etcd's member ID, hexadecimal.
                      nullable: true
                      type: string
                    name:
                      type: string
                    raftIndex:
                      description: Index of its last committed raft log entry when the status last changed for another reason.
                      format: int64
                      nullable: true
                      type: integer
                    raftTerm:
                      description: Its raft term. The member with the highest term and index has the newest data.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why the member is not healthy.
                      nullable: true
                      type: string
                    role:
                      description: leader, follower or learner.
                      nullable: true
                      type: string
                    version:
                      description: The etcd version that it reports.
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              nextSerial:
                default: 0
                description: The number that the next member gets in its name.
                format: int64
                type: integer
              observedGeneration:
                format: int64
                nullable: true
                type: integer
              operator:
                description: The operator that manages this cluster. Other operators leave it alone while this one answers them.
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
              phase:
                description: |-
                  A summary in one word: Creating, Running, Scaling, Updating, Repairing, Degraded, Unavailable, Unreachable,
                  QuorumLost, Recovering, Restoring, Adopting, Hibernated, Paused or Invalid.
                nullable: true
                type: string
              provenPod:
                description: |-
                  The last pod with which all members were healthy, as JSON. Lost pods are recreated from it until a rollout reaches
                  them.
                nullable: true
                type: string
              provenSpec:
                description: |-
                  The spec of the last complete rollout, as JSON. It shows whether a pending restart is caused by the spec or by
                  the operator.
                nullable: true
                type: string
              ready:
                description: Healthy and desired members, for example `2/3`.
                nullable: true
                type: string
              readyReplicas:
                default: 0
                description: Number of healthy voters.
                format: int32
                type: integer
              recovery:
                description: The progress of a recovery after the quorum was lost.
                nullable: true
                properties:
                  finished:
                    description: When the phase Done began (RFC 3339).
                    nullable: true
                    type: string
                  keptAside:
                    description: The volume claim with a copy of the survivor's data.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Stopping`: all members are being stopped. `KeepingAside`: the data of the surviving member are being copied.
                      `Forcing`: it starts alone, with `--force-new-cluster`. `Restarting`: it restarts without that flag, and the
                      other members are removed. `Done`: it serves clients, and new members are being added.
                    enum:
                    - Stopping
                    - KeepingAside
                    - Forcing
                    - Restarting
                    - Done
                    type: string
                  started:
                    default: ''
                    description: When it began (RFC 3339).
                    type: string
                  survivor:
                    description: The member whose data the cluster continues with.
                    type: string
                required:
                - phase
                - survivor
                type: object
              replicas:
                default: 0
                description: Number of members.
                format: int32
                type: integer
              restore:
                description: The restore that the cluster started with.
                nullable: true
                properties:
                  artifact:
                    description: The artifact of that EtcdBackup, or the backup that was restored from the folder.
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
                  backupName:
                    description: The EtcdBackup that the object belongs to.
                    nullable: true
                    type: string
                  bumpRevision:
                    default: 1000000000
                    format: int64
                    type: integer
                  cluster:
                    description: The running cluster whose data is copied instead.
                    nullable: true
                    properties:
                      clientSecretRef:
                        description: A Secret with the keys `ca.crt`, `tls.crt` and `tls.key`, such as `NAME-client` of another EtcdCluster.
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
                      endpoints:
                        description: |-
                          URLs of its members for clients, such as `https://etcd.example.com:2379`. The snapshot is taken from the first
                          one that has all data.
                        items:
                          maxLength: 512
                          pattern: ^https?://[^/]+$
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                      rootSecretRef:
                        description: A Secret with root's `username` and `password`, if the cluster uses authentication.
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
                    - message: clientSecretRef is required for https endpoints
                      rule: has(self.clientSecretRef) || self.endpoints.all(url, url.startsWith('http://'))
                  failedAt:
                    description: When the last attempt failed (RFC 3339).
                    nullable: true
                    type: string
                  failedGeneration:
                    description: |-
                      The generation of the EtcdCluster at the last failure. After any later change of its spec, a failed restore is
                      tried again.
                    format: int64
                    nullable: true
                    type: integer
                  failures:
                    default: 0
                    description: Number of failed attempts.
                    format: int32
                    type: integer
                  finishedAt:
                    description: When the restore was complete (RFC 3339).
                    nullable: true
                    type: string
                  folder:
                    description: The folder from which the restore pod chooses a backup instead.
                    nullable: true
                    properties:
                      encryption:
                        description: 'How to decrypt the backups: only `identitySecretRef` is used.'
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
                      history:
                        description: The history to restore, as `kubectl taffrail backups` prints it. Needed only if several have the wanted moment.
                        maxLength: 64
                        minLength: 1
                        nullable: true
                        type: string
                      path:
                        description: '`NAMESPACE/CLUSTER/SCHEDULE`, without the target''s prefix.'
                        maxLength: 1024
                        minLength: 1
                        type: string
                      target:
                        description: The store that contains the folder.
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
                    required:
                    - path
                    - target
                    type: object
                  markCompacted:
                    default: true
                    type: boolean
                  message:
                    description: What happened, and what to do.
                    nullable: true
                    type: string
                  object:
                    description: The object that is restored. It was chosen when the restore began.
                    nullable: true
                    properties:
                      encryption:
                        description: 'How to decrypt the object: only `identitySecretRef` is used.'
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
                      key:
                        description: |-
                          Name of the object within the target, without its prefix. If there is a manifest beside it (`<key>.json`), the
                          backup is checked against it. Otherwise it is a plain snapshot, as `etcdctl snapshot save` writes it.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      target:
                        description: The store that contains the object.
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
                    required:
                    - key
                    - target
                    type: object
                  phase:
                    default: Restoring
                    description: |-
                      `Restoring`: the first member's volume is being restored. `Restored`: the first member has the data. `Failed`:
                      the operator tries again after a change of the spec, or if a roll-back is requested again.
                    enum:
                    - Restoring
                    - Failed
                    - Restored
                    type: string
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
                  reason:
                    description: |-
                      Why the last attempt failed. `PerhapsIncomplete`: it succeeded, but the last changes before `until` may be missing.
                      `ChangesLeftOut`: it succeeded, but the store has later changes that were not requested.
                    nullable: true
                    type: string
                  rollBack:
                    description: Whether a running cluster is rolled back, so that `spec.bootstrap` does not matter.
                    type: boolean
                  startedAt:
                    default: ''
                    description: When the object was chosen (RFC 3339).
                    type: string
                  until:
                    description: The last revision or moment to restore.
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
                type: object
              rollBack:
                description: The progress of rolling a running cluster back to a backup.
                nullable: true
                properties:
                  finishedAt:
                    description: When the phase Done began (RFC 3339).
                    nullable: true
                    type: string
                  objectUid:
                    description: UID of the EtcdRollback. Absent if an earlier release started the rollback.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Stopping`: all members are being stopped. `KeepingAside`: the members are being removed, and their volumes are
                      kept. `Done`: the old members are gone, and the backup is being restored: see `status.restore`.
                    enum:
                    - Stopping
                    - KeepingAside
                    - Done
                    type: string
                  request:
                    description: |-
                      The value of the annotation `etcd.taffrail.dev/roll-back-request`. A request with the same value is not carried
                      out again.
                    nullable: true
                    type: string
                  startedAt:
                    default: ''
                    description: When it began (RFC 3339).
                    type: string
                  to:
                    description: Name of the EtcdBackup.
                    type: string
                  until:
                    description: The last revision or moment to restore.
                    nullable: true
                    type: string
                required:
                - phase
                - to
                type: object
              seenRollbacks:
                description: The last 100 EtcdRollbacks, oldest first. They do not run again if they are recreated.
                items:
                  description: An EtcdRollback that the operator has seen.
                  properties:
                    hash:
                      description: Hash of its name, confirmation, backup and point in time.
                      type: string
                    started:
                      description: Whether it has changed the cluster.
                      type: boolean
                    uid:
                      description: Its UID. An object with the same hash and another UID is a copy, and is refused.
                      type: string
                  required:
                  - hash
                  - uid
                  type: object
                type: array
              selector:
                description: Labels of the members' pods, for the scale sub-resource.
                nullable: true
                type: string
              service:
                description: URL of the client Service.
                nullable: true
                type: string
              updatedReplicas:
                default: 0
                description: Number of members whose pods match the current spec.
                format: int32
                type: integer
              upgrade:
                description: The progress of a change that restarts members.
                nullable: true
                properties:
                  blockedBy:
                    description: What the change is waiting for.
                    nullable: true
                    type: string
                  current:
                    description: The member that is restarting.
                    nullable: true
                    type: string
                  from:
                    default: ''
                    description: The version before the change.
                    type: string
                  progress:
                    default: ''
                    description: Updated members, for example `1/3`.
                    type: string
                  to:
                    default: ''
                    description: The version after the change.
                    type: string
                type: object
              version:
                description: The lowest version that any member runs.
                nullable: true
                type: string
              volumeSize:
                description: The largest size that a member's volume claim requests. `spec.storage.size` can be lowered to this.
                maxLength: 32
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: EtcdCluster
        type: object
        x-kubernetes-validations:
        - message: 'the name is used in DNS names: it may have at most 40 letters, digits and dashes, and must begin with a letter'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$') && size(self.metadata.name) <= 40
        - fieldPath: .spec.storage.size
          message: 'volumes cannot shrink: create a new cluster and restore a backup to it'
          rule: '!isQuantity(self.spec.storage.size) || !isQuantity(oldSelf.spec.storage.size) || quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(oldSelf.status) && has(oldSelf.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.volumeSize)) >= 0)'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}

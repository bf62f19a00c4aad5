{{- $policy := .Values.admissionPolicy | default dict }}
{{- if $policy.enabled }}
{{- $name := printf "%s-%s" (include "etcd-operator.fullname" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "etcd-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [etcd.taffrail.dev]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [etcdclusters, etcdbackups, etcdbackupschedules, externaletcds]
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
    {{- end }}
  matchConditions:
    # The operator creates backups from schedules that were admitted before.
    - name: not-the-operator
      expression: request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "etcd-operator.account" . }}'
  variables:
    - name: spec
      expression: dyn(object.spec)
    - name: old
      expression: "oldObject == null ? dyn({}) : dyn(oldObject.spec)"
  # A value that does not change is accepted, so that existing objects can still be edited.
  validations:
    - expression: >-
        !has(variables.spec.image) || variables.spec.?image == variables.old.?image ||
        {{ toJson ($policy.imagePrefixes | default list) }}.exists(prefix, variables.spec.image.startsWith(prefix))
      message: spec.image is not allowed. Remove it, or ask an administrator to add it to admissionPolicy.imagePrefixes
    {{- range list "pod" "template.pod" "bootstrap.restore.pod" }}
    {{- $account := printf "?%s.?serviceAccountName.orValue('')" (replace "." ".?" .) }}
    - expression: >-
        variables.spec.{{ $account }} == variables.old.{{ $account }} ||
        variables.spec.{{ $account }} in {{ toJson (append ($policy.serviceAccounts | default list) "") }}
      message: spec.{{ . }}.serviceAccountName is not allowed. Ask an administrator to add it to admissionPolicy.serviceAccounts
    {{- end }}
    {{- range list "client" "peer" }}
    {{- $issuer := printf "?tls.?%s.?certManager.?issuerRef" . }}
    - expression: >-
        variables.spec.{{ $issuer }}.?kind.orValue('Issuer') == 'Issuer' ||
        variables.spec.{{ $issuer }} == variables.old.{{ $issuer }} ||
        variables.spec.{{ $issuer }}.?name.orValue('') in {{ toJson ($policy.clusterIssuers | default list) }}
      message: spec.tls.{{ . }}.certManager.issuerRef is not allowed. Use an Issuer, or ask an administrator to add it to admissionPolicy.clusterIssuers
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "etcd-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}

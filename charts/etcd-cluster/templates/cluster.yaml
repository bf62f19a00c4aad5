{{- if .Values.external }}
{{- $_ := required "external.endpoints is required: list the client URLs of the members" .Values.external.endpoints }}
{{- if and .Release.IsUpgrade (lookup "etcd.taffrail.dev/v1alpha1" "EtcdCluster" .Release.Namespace (include "etcd-cluster.name" .)) }}
{{- fail "external would remove this release's EtcdCluster and take over its schedule: install another release instead" }}
{{- end }}
{{- end }}
apiVersion: etcd.taffrail.dev/v1alpha1
kind: {{ include "etcd-cluster.kind" . }}
metadata:
  name: {{ include "etcd-cluster.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "etcd-cluster.labels" . | nindent 4 }}
  annotations:
    {{- include "etcd-cluster.annotations" . | nindent 4 }}
spec:
  {{- toYaml (.Values.external | default .Values.spec) | nindent 2 }}

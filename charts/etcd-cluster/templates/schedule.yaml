{{- if .Values.backup.enabled }}
{{- $spec := deepCopy .Values.backup.spec }}
{{- if not $spec.template.target }}
{{- fail "backup.spec.template.target is required: set where backups are stored" }}
{{- end }}
{{- $_ := set $spec.template "clusterRef" (dict "name" (include "etcd-cluster.name" .)) }}
{{- if .Values.external }}
{{- $_ := set $spec.template.clusterRef "kind" "ExternalEtcd" }}
{{- end }}
apiVersion: etcd.taffrail.dev/v1alpha1
kind: EtcdBackupSchedule
metadata:
  name: {{ include "etcd-cluster.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "etcd-cluster.labels" . | nindent 4 }}
  {{- if .Values.keepOnUninstall }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}

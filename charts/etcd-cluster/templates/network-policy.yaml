{{- with .Values.networkPolicy }}
{{- if and .enabled (not $.Values.external) }}
{{- $name := include "etcd-cluster.name" $ }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-members
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "etcd-cluster.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      etcd.taffrail.dev/cluster: {{ $name }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380, protocol: TCP}]
      from:
        - podSelector:
            matchLabels:
              etcd.taffrail.dev/cluster: {{ $name }}
    # The operator connects to port 2380 during a CA rotation, to check that all members trust the new CA.
    - ports: [{port: 2379, protocol: TCP}, {port: 2380, protocol: TCP}, {port: 2381, protocol: TCP}]
      from:
        {{- toYaml .operatorFrom | nindent 8 }}
    # Backup Jobs.
    - ports: [{port: 2379, protocol: TCP}, {port: 2381, protocol: TCP}]
      from:
        - podSelector:
            matchExpressions:
              - {key: etcd.taffrail.dev/work, operator: Exists}
    - ports: [{port: 2379, protocol: TCP}]
      {{- with .clientsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 2381, protocol: TCP}]
      {{- with .metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with .extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}

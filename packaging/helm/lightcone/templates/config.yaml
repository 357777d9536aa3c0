apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "lightcone.labels" . | nindent 4 }}
data:
  extra.toml: {{ include "lightcone.extraConfig" . | quote }}

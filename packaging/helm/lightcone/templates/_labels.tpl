{{- define "lightcone.labels" -}}
app.kubernetes.io/name: lightcone
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

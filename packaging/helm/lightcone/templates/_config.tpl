{{/* The further sections of node.toml. An upgrade with --reuse-values may have no value `bucket`. */}}
{{- define "lightcone.extraConfig" -}}
{{ .Values.extraConfig }}
{{- with .Values.bucket }}{{ if .url }}
[bucket]
url = {{ toJson .url }}
{{- with .endpoint }}
endpoint = {{ toJson . }}
{{- end }}
{{- with .region }}
bucket_region = {{ toJson . }}
{{- end }}
{{- with .diskCacheBytes }}
disk_cache_bytes = {{ int64 . }}
{{- end }}
{{- if .accessKeyId }}
access_key_id = {{ toJson .accessKeyId }}
secret_access_key_file = "/secrets/bucket.secret"
{{- else }}
credentials_from_environment = true
{{- end }}
{{ end }}{{ end }}
{{- end }}

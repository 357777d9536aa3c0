# For applications in this Kubernetes cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "lightcone.labels" . | nindent 4 }}
spec:
  selector: {{- include "lightcone.labels" . | nindent 4 }}
  ports:
    - { name: resp, port: {{ .Values.ports.resp }}, targetPort: resp }
    - { name: https, port: {{ .Values.ports.http }}, targetPort: https }
    {{- with .Values.ports.sql }}
    - { name: sql, port: {{ . }}, targetPort: {{ . }} }
    {{- end }}
---
# For the other nodes.
{{ include "lightcone.peerService" (list . "peers") }}
    {{- if not .Values.peerService.separateUdp }}
    - { name: link, port: {{ .Values.ports.link }}, targetPort: link, protocol: UDP }
    {{- end }}
    {{- if include "lightcone.peersHaveHttp" . }}
    - { name: https, port: {{ .Values.ports.http }}, targetPort: https }
    {{- else if .Values.peerService.separateUdp }}
    {{- fail "peerService.separateUdp needs peerService.loadBalancerSourceRanges" }}
    {{- end }}
    {{- with include "lightcone.shardPort" . }}
    - {{ . }}
    {{- end }}
    {{- with .Values.shards.clusterPort }}
    - { name: cluster, port: {{ . }}, targetPort: {{ . }} }
    {{- end }}
{{- if .Values.peerService.separateUdp }}
---
{{ include "lightcone.peerService" (list . "peers-udp") }}
    - { name: link, port: {{ .Values.ports.link }}, targetPort: link, protocol: UDP }
{{- end }}

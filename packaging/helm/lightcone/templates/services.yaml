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
---
# For the other nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{- include "lightcone.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.peerService.annotations | nindent 4 }}
spec:
  type: {{ .Values.peerService.type }}
  # A node that is catching up needs its links before it is ready.
  publishNotReadyAddresses: true
  {{- with .Values.peerService.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "lightcone.labels" . | nindent 4 }}
  ports:
    - { name: link, port: {{ .Values.ports.link }}, targetPort: link, protocol: UDP }
    - { name: https, port: {{ .Values.ports.http }}, targetPort: https }
    {{- if .Values.shards.enabled }}
    - { name: shards, port: {{ .Values.ports.link }}, targetPort: {{ .Values.ports.link }}, protocol: TCP }
    {{- end }}
    {{- with .Values.shards.clusterPort }}
    - { name: cluster, port: {{ . }}, targetPort: {{ . }} }
    {{- end }}

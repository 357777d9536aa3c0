apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "lightcone.labels" . | nindent 4 }}
spec:
  # Each node needs an address of its own. Install another release for another node.
  replicas: 1
  {{- if .Values.shards.spare }}
  {{- if not .Values.join }}{{ fail "shards.spare requires join" }}{{ end }}
  # An idle spare is not ready, and the default policy would never upgrade it.
  podManagementPolicy: Parallel
  {{- end }}
  serviceName: {{ .Release.Name }}
  selector:
    matchLabels: {{- include "lightcone.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "lightcone.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "lightcone.extraConfig" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      # The node's certificate names its region, so the CLI inside the pod connects to that name.
      hostAliases:
        - { ip: 127.0.0.1, hostnames: [{{ .Values.region | quote }}] }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      imagePullSecrets: {{- toYaml .Values.imagePullSecrets | nindent 8 }}
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      affinity: {{- toYaml .Values.affinity | nindent 8 }}
      containers:
        - name: lightcone
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - { name: LIGHTCONE_REGION, value: {{ .Values.region | quote }} }
            - { name: LIGHTCONE_LINK_ADDRESS, value: "{{ .Values.host }}:{{ .Values.ports.link }}" }
            - { name: LIGHTCONE_JOIN, value: {{ .Values.join | quote }} }
            - { name: LIGHTCONE_CLUSTER, value: {{ .Values.cluster | quote }} }
            - { name: LIGHTCONE_ZONE, value: {{ .Values.zone | quote }} }
            - { name: LIGHTCONE_JURISDICTIONS, value: {{ join "," .Values.jurisdictions | quote }} }
            - { name: LIGHTCONE_RESP_PORT, value: {{ .Values.ports.resp | quote }} }
            - { name: LIGHTCONE_HTTP_PORT, value: {{ .Values.ports.http | quote }} }
            - { name: LIGHTCONE_AT, value: "https://{{ .Values.region }}:{{ .Values.ports.http }}" }
            {{- if .Values.shards.spare }}
            - { name: LIGHTCONE_SPARE, value: "1" }
            {{- end }}
            {{- with .Values.shards.clusterPort }}
            - { name: LIGHTCONE_CLUSTER_PORT, value: {{ . | quote }} }
            {{- end }}
            {{- with .Values.ports.sql }}
            - { name: LIGHTCONE_SQL_PORT, value: {{ . | quote }} }
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: resp, containerPort: {{ .Values.ports.resp }} }
            - { name: link, containerPort: {{ .Values.ports.link }}, protocol: UDP }
            - { name: https, containerPort: {{ .Values.ports.http }} }
          # There is no liveness probe: replaying a long journal can take minutes, and a restart would begin it again.
          readinessProbe:
            httpGet: { path: /health, port: https, scheme: HTTPS }
            periodSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/lightcone }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: config, mountPath: /etc/lightcone, readOnly: true }
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: secrets
          secret:
            secretName: {{ .Values.secretName | quote }}
            optional: {{ empty .Values.join }}
            defaultMode: 288
        - name: config
          configMap: { name: {{ .Release.Name | quote }} }
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}

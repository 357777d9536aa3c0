{{/* The type of the services for other nodes. An upgrade keeps a load balancer, because the links depend on its address. */}}
{{- define "lightcone.peerType" -}}
{{- $live := lookup "v1" "Service" .Release.Namespace (printf "%s-peers" .Release.Name) }}
{{- $service := .Values.peerService }}
{{- $hasOptions := or $service.loadBalancerSourceRanges $service.loadBalancerClass $service.loadBalancerIP }}
{{- $isBalancer := or $hasOptions (eq (dig "spec" "type" "" $live) "LoadBalancer") }}
{{- $service.type | default (ternary "LoadBalancer" "ClusterIP" (not (not $isBalancer))) }}
{{- end }}

{{/* Not empty if that service has the HTTP port. The port accepts passwords, so it is never open to every address. */}}
{{- define "lightcone.peersHaveHttp" -}}
{{- $type := include "lightcone.peerType" . }}
{{- if or (eq $type "ClusterIP") (and (eq $type "LoadBalancer") .Values.peerService.loadBalancerSourceRanges) }}true{{ end }}
{{- end }}

{{/* A service for the other nodes, up to its list of ports. Takes the root context and the end of the name. */}}
{{- define "lightcone.peerService" -}}
{{- $suffix := last . -}}
{{- with first . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-{{ $suffix }}
  labels: {{- include "lightcone.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.peerService.annotations | nindent 4 }}
spec:
  type: {{ include "lightcone.peerType" . }}
  # A node that is catching up needs its links before it is ready.
  publishNotReadyAddresses: true
  {{- range $name, $value := pick .Values.peerService "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" }}
  {{- if $value }}
  {{ $name }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  selector: {{- include "lightcone.labels" . | nindent 4 }}
  ports:
{{- end }}
{{- end }}

{{/*
The TCP port of shards, if the service needs it. It has the number of the UDP port, and a client-side patch identifies
ports by their number alone: adding it has no effect, and removing it also removes the UDP port. So a service keeps
the port once it has it, and an upgrade that cannot add it fails.
*/}}
{{- define "lightcone.shardPort" -}}
{{- $name := printf "%s-peers" .Release.Name }}
{{- $live := lookup "v1" "Service" .Release.Namespace $name }}
{{- $ports := dict }}
{{- range dig "spec" "ports" list $live }}{{ $ports = set $ports .name true }}{{ end }}
{{- $isServerSide := false }}
{{- range dig "metadata" "managedFields" list $live }}{{ $isServerSide = or $isServerSide (eq .operation "Apply") }}{{ end }}
{{- $port := dict "name" "shards" "port" .Values.ports.link "targetPort" .Values.ports.link "protocol" "TCP" }}
{{- if and .Values.shards.enabled $ports.link (not $ports.shards) (not $isServerSide) }}
{{- $patch := dict "op" "add" "path" "/spec/ports/-" "value" $port | list | toJson }}
{{- $command := printf "kubectl patch service %s -n %s --type=json -p '%s'" $name .Release.Namespace $patch }}
{{- fail (printf "Helm cannot add the TCP port for shards to this service. Run this command, and repeat the upgrade: %s" $command) }}
{{- end }}
{{- if or .Values.shards.enabled .Values.shards.spare $ports.shards }}{{ toJson $port }}{{ end }}
{{- end }}

{{- /* The configuration file of one member: a dictionary with root and ordinal. */ -}}
{{- define "quorate.memberSettings" -}}
{{- $values := .root.Values -}}
{{- $host := include "quorate.memberHost" . -}}
{{- $isInitialMember := lt (int .ordinal) (int $values.members.founders) -}}
name: {{ include "quorate.name" .root }}-{{ .ordinal }}
initial-advertise-peer-urls: {{ include "quorate.peerScheme" .root }}://{{ $host }}:2380
advertise-client-urls: {{ include "quorate.clientScheme" .root }}://{{ $host }}:2379
{{- if $isInitialMember }}
initial-cluster-state: new
initial-cluster: {{ include "quorate.initialCluster" (dict "root" .root "count" $values.members.founders) }}
{{- with include "quorate.initialBackup" .root }}
initial-backup: {{ quote . }}
initial-backup-from: {{ ternary $values.backups.target "/backups" (not $values.backups.claimName) | quote }}
{{- if $values.backups.encryptionSecret }}
initial-backup-key-file: /encryption/key
{{- end }}
{{- end }}
{{- with index $values.backups "ignoreUntil" }}
ignore-backups-until: {{ quote . }}
{{- end }}
{{- else }}
initial-cluster-state: existing
initial-cluster: {{ include "quorate.initialCluster" (dict "root" .root "count" (add .ordinal 1)) }}
{{- end }}
{{ include "quorate.sharedSettings" .root }}
{{- end -}}

{{- /*
What all members are told alike. When this changes they are restarted one by one; not when their number does.
During an upgrade, pods of 0.4.0 read it too. So a new option belongs into the variables of members.yaml.
*/ -}}
{{- define "quorate.sharedSettings" -}}
{{- $tls := .Values.tls -}}
initial-cluster-token: {{ .Values.cluster.token | quote }}
data-dir: /data/quorate
listen-client-urls: {{ include "quorate.clientScheme" . }}://0.0.0.0:2379
listen-peer-urls: {{ include "quorate.peerScheme" . }}://0.0.0.0:2380
listen-metrics-urls: http://0.0.0.0:2381
direct-connections: 2383
{{- if ne .Values.topology "stacked" }}
nats-url: {{ include "quorate.brokerUrls" . }}
{{- include "quorate.brokerLogin" (dict "root" . "user" "member" "format" "%s: %s") }}
{{- end }}
{{- with .Values.cluster.eventPrefixes }}
event-prefixes: {{ join "," . | quote }}
{{- end }}
{{- if $tls.client.secretName }}
client-transport-security:
  cert-file: /tls/client/tls.crt
  key-file: /tls/client/tls.key
  {{- if $tls.client.clientAuth }}
  trusted-ca-file: /tls/client/ca.crt
  client-cert-auth: true
  {{- end }}
{{- end }}
{{- /* In the other topologies members meet at the brokers, and refuse settings for a peer port. */}}
{{- if and $tls.peer.secretName (eq .Values.topology "stacked") }}
peer-transport-security:
  cert-file: /tls/peer/tls.crt
  key-file: /tls/peer/tls.key
  trusted-ca-file: /tls/peer/ca.crt
  client-cert-auth: true
  # DNS learns a new pod's address late. So a member is known by the name in its certificate, and not by its address.
  skip-client-san-verification: true
  {{- if not (or (index .Values.members.settings "peer-cert-allowed-cn") (index .Values.members.settings "peer-cert-allowed-hostname")) }}
  allowed-hostname: {{ include "quorate.memberHost" (dict "root" . "ordinal" 0) }}
  {{- end }}
{{- end }}
{{- if not (index .Values.members.settings "shutdown-delay-ms") }}
# Kubernetes needs about a second to stop sending requests to a pod that ends.
shutdown-delay-ms: 1000
{{- end }}
{{- range $name, $value := .Values.members.settings }}
{{ $name }}: {{ include "quorate.flagValue" (dict "name" $name "value" $value) | quote }}
{{- end }}
{{- end -}}

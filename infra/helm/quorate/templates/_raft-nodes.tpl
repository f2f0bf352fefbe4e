{{- /* The variables in which one raft-node differs from the others, for a shell: a dictionary with root and ordinal. */ -}}
{{- define "quorate.nodeVariables" -}}
{{- $values := .root.Values -}}
{{- $isInitialMember := lt (int .ordinal) (int $values.members.founders) -}}
{{- $names := list -}}
{{- range until (int (ternary $values.members.founders (add .ordinal 1) $isInitialMember)) -}}
{{- $names = append $names (printf "%s-%d" (include "quorate.name" $.root) .) -}}
{{- end -}}
QUORATE_INITIAL_CLUSTER={{ join "," $names }}
QUORATE_INITIAL_CLUSTER_STATE={{ ternary "new" "existing" $isInitialMember }}
{{- with and $isInitialMember (include "quorate.initialBackup" .root) }}
QUORATE_INITIAL_BACKUP={{ include "quorate.shellWord" . }}
QUORATE_INITIAL_BACKUP_FROM={{ include "quorate.shellWord" (ternary $values.backups.target "/backups" (not $values.backups.claimName)) }}
{{- if $values.backups.encryptionSecret }}
QUORATE_INITIAL_BACKUP_KEY_FILE=/encryption/key
{{- end }}
{{- end }}
{{- with and $isInitialMember (index $values.backups "ignoreUntil") }}
QUORATE_IGNORE_BACKUPS_UNTIL={{ include "quorate.shellWord" . }}
{{- end }}
{{- end -}}

{{- define "quorate.shellWord" -}}
'{{ replace "'" "'\\''" . }}'
{{- end -}}

{{- define "quorate.nodeCommand" -}}
# All pods of a StatefulSet have the same variables, so a file tells each whether it founds the cluster or joins it.
command: [/bin/sh, -aec, '. "/etc/quorate-settings/$POD_NAME.env"; exec "$0" "$@"', raft-node]
args:
  - --name=$(POD_NAME)
  - --cluster={{ .Values.cluster.token }}
  # A member keeps its raft-node's data here too. So a volume of another topology never looks empty.
  - --data-dir=/data/quorate/member
  - --nats-url={{ include "quorate.brokerUrls" . }}
  {{- with include "quorate.brokerLogin" (dict "root" . "user" "node" "format" "- --%s=%s") }}
  {{- trim . | nindent 2 }}
  {{- end }}
  - --advertise-client-urls={{ include "quorate.clientScheme" . }}://{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc:2379
  - --listen-metrics-urls=http://0.0.0.0:2381
  - --direct-connections=2383
  {{- range $name, $text := fromYaml (include "quorate.inheritedSettings" (dict "root" . "program" "raft-node")) }}
  - {{ printf "--%s=%s" $name $text | quote }}
  {{- end }}
{{- end -}}

{{- /* Refuses the values that no service would read, since one of them may be meant for security. */ -}}
{{- define "quorate.nodeRules" -}}
{{- if .Values.tls.peer.secretName -}}
{{- fail "tls.peer.secretName has no effect with topology: services, because raft-nodes have no peer port. Remove it, and use brokers.tlsSecret" -}}
{{- end -}}
{{- $taken := list -}}
{{- range list "raft-node" "kv-gateway" "watch-fanout" -}}
{{- $taken = concat $taken (keys (fromYaml (include "quorate.inheritedSettings" (dict "root" $ "program" .)))) -}}
{{- end -}}
{{- range $name, $text := fromYaml (include "quorate.plainSettings" .) -}}
{{- if not (has $name $taken) -}}
{{- fail (printf "members.settings.%s has no effect with topology: services. Remove it, or move it to the settings of the service that has this option" $name) -}}
{{- end -}}
{{- end -}}
{{- $options := fromYaml (.Files.Get "options.yaml") -}}
{{- range .Values.members.env -}}
{{- $name := lower (replace "_" "-" (trimPrefix "QUORATE_" .name)) -}}
{{- if and (hasPrefix "QUORATE_" .name) (has $name (concat (get $options "kv-gateway") (get $options "watch-fanout"))) -}}
{{- fail (printf "members.env: %s would not reach the gateways and fan-outs. Set members.settings.%s instead" .name $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

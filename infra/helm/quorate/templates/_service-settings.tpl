{{- /*
members.settings and members.env are written for `quorate member`, which has all services in one process. Where a service has pods of its
own, these templates give it its part of them. Otherwise an audit log would be written by pods that no client talks to.
*/ -}}

{{- /* members.settings as texts. A member also takes etcd's other spellings and wider ranges (etcd-flags.ts), which a service would refuse. */ -}}
{{- define "quorate.plainSettings" -}}
{{- $names := dict "cors" "cors-origins" "log-output" "log-outputs" -}}
{{- $levels := dict "warning" "warn" "dpanic" "error" "panic" "error" "fatal" "error" -}}
{{- $ranges := dict "election-timeout" (list 100 50000) "max-learners" (list 0 64) "max-request-bytes" (list 1 16777216) "max-txn-ops" (list 1 100000) -}}
{{- $settings := dict -}}
{{- range $given, $value := .Values.members.settings -}}
{{- $name := default (trimPrefix "experimental-" $given) (get $names $given) -}}
{{- $text := include "quorate.flagValue" (dict "name" $name "value" $value) -}}
{{- if $text -}}
{{- if eq $name "log-level" -}}
{{- $text = default (lower $text) (get $levels (lower $text)) -}}
{{- else if and (has $name (list "auto-tls" "enable-grpc-gateway" "strict-reconfig-check")) (regexMatch "^([01tfyn]|true|false|yes|no|on|off)$" (lower $text)) -}}
{{- $text = toString (regexMatch "^([1ty]|on)" (lower $text)) -}}
{{- else if and (hasKey $ranges $name) (regexMatch "^[0-9]+$" $text) -}}
{{- $range := get $ranges $name -}}
{{- $text = toString (min (last $range) (max (first $range) (atoi $text))) -}}
{{- end -}}
{{- $_ := set $settings $name $text -}}
{{- end -}}
{{- end -}}
{{- toJson $settings -}}
{{- end -}}

{{- /* The settings of the members that a service takes: a dictionary with root and program. */ -}}
{{- define "quorate.inheritedSettings" -}}
{{- $options := get (fromYaml (.root.Files.Get "options.yaml")) .program -}}
{{- $settings := dict -}}
{{- range $name, $text := fromYaml (include "quorate.plainSettings" .root) -}}
{{- $isOfMemberPod := and (ne $.program "raft-node") (has $name (list "broker-credentials" "log-outputs" "memory-limit" "spool-directory")) -}}
{{- /* The other services have these options only for their metrics port, which has no TLS here. */ -}}
{{- $isOfClientPort := and (ne $.program "kv-gateway") (regexMatch "^(client-|tls-|cipher-)" $name) -}}
{{- if and (has $name $options) (not $isOfMemberPod) (not $isOfClientPort) -}}
{{- $_ := set $settings $name $text -}}
{{- end -}}
{{- end -}}
{{- toJson $settings -}}
{{- end -}}

{{- /* The members' variables for telemetry, with those that they or a mount refer to as $(NAME). Each service keeps its own name in traces. */ -}}
{{- define "quorate.inheritedEnv" -}}
{{- $env := list -}}
{{- range reverse (default (list) .Values.members.env) -}}
{{- if or (and (regexMatch "^(OTEL_|NODE_EXTRA_CA_CERTS$)" .name) (ne .name "OTEL_SERVICE_NAME")) (contains (printf "$(%s)" .name) (toJson (list $env $.Values.members.volumeMounts))) -}}
{{- $env = prepend $env . -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "env" $env) -}}
{{- end -}}

{{- /*
What the values add to the container of a gateway, fan-out or backup agent: a dictionary with root, program, and own (the service's values).
Returns args, env, mounts, volumes and warnings.

Inherited settings become variables, not flags, so that a variable in the service's own env can take their place.
*/ -}}
{{- define "quorate.serviceAdditions" -}}
{{- $root := .root -}}
{{- $own := default (dict) .own.settings -}}
{{- $settings := ternary (dict) (fromYaml (include "quorate.inheritedSettings" .)) (eq $root.Values.topology "stacked") -}}
{{- range $name, $value := $own -}}
{{- $_ := set $settings $name (include "quorate.flagValue" (dict "name" $name "value" $value)) -}}
{{- end -}}

{{- /* Kubernetes refuses two variables of one name in a server-side apply. */ -}}
{{- $taken := list "POD_NAME" -}}
{{- range .own.env -}}
{{- $taken = append $taken .name -}}
{{- end -}}
{{- $env := list -}}
{{- range get (fromYaml (include "quorate.inheritedEnv" $root)) "env" -}}
{{- if not (has .name $taken) -}}
{{- $env = append $env . -}}
{{- end -}}
{{- end -}}
{{- $env = concat $env (default (list) .own.env) -}}

{{- $files := fromYaml (include "quorate.serviceFiles" (dict "root" $root "program" .program "own" .own "settings" $settings "env" $env)) -}}
{{- with $files.auditLog -}}
{{- $_ := set $settings "audit-log" . -}}
{{- end -}}
{{- $args := list -}}
{{- range $name, $text := $settings -}}
{{- $variable := printf "QUORATE_%s" (upper (replace "-" "_" $name)) -}}
{{- if and $text (hasKey $own $name) -}}
{{- $args = append $args (printf "--%s=%s" $name $text) -}}
{{- else if and $text (not (has $variable $taken)) -}}
{{- $env = append $env (dict "name" $variable "value" $text) -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "args" $args "env" $env "mounts" $files.mounts "volumes" $files.volumes "warnings" $files.warnings) -}}
{{- end -}}

{{- /* A list as further items of the list above it, or nothing: a list of the indentation and the items. */ -}}
{{- define "quorate.items" -}}
{{- with last . }}{{ toYaml . | nindent (first $) }}{{ end -}}
{{- end -}}

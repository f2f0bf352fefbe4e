{{- /* The port of an http(s):// or s3:// address. Empty for other addresses, and for those inside the pod. */ -}}
{{- define "quorate.remotePort" -}}
{{- $url := . -}}
{{- if hasPrefix "s3://" $url -}}
{{- $url = default "https://s3" (regexReplaceAll "^.endpoint=" (regexFind "[?&]endpoint=[^&]+" $url) "") -}}
{{- end -}}
{{- $origin := regexFind "^https?://[^/?]+" (lower $url | replace "%3a" ":" | replace "%2f" "/") -}}
{{- if and $origin (not (regexMatch "//(localhost|127[.0-9]+|\\[::1\\])(:|$)" $origin)) -}}
{{- default (ternary "443" "80" (hasPrefix "https" $origin)) (trimPrefix ":" (regexFind ":[0-9]+$" $origin)) -}}
{{- end -}}
{{- end -}}

{{- /* Not empty if one of the egress rules may allow a TCP port: a dictionary with rules and port. Hosts and named ports can't be checked. */ -}}
{{- define "quorate.allowsPort" -}}
{{- range .rules -}}
{{- range default (list (dict)) (get . "ports") -}}
{{- $from := atoi (toString (get . "port")) -}}
{{- $to := max $from (atoi (toString (get . "endPort"))) -}}
{{- if and (has (get . "protocol") (list "" "TCP")) (or (eq $from 0) (not (or (lt $.port $from) (gt $.port $to)))) }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* The port of the backup target, if the pods use one and no rule of networkPolicy.egress allows it. The chart then opens it. */ -}}
{{- define "quorate.backupPort" -}}
{{- if and (or .Values.backups.enabled (include "quorate.initialBackup" .)) (not .Values.backups.claimName) -}}
{{- $port := include "quorate.remotePort" (default "" .Values.backups.target) -}}
{{- if and $port (not (include "quorate.allowsPort" (dict "rules" .Values.networkPolicy.egress "port" (atoi $port)))) -}}
{{- $port -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* A warning for each address in the values that the chart's own NetworkPolicy keeps the pods from. */ -}}
{{- define "quorate.policyWarnings" -}}
{{- $values := .Values -}}
{{- $witness := default (dict) (index $values "witness") -}}
{{- $addresses := dict "the witness" (default (ternary $witness.address "" (not $witness.claimName)) (get (default (dict) $values.members.settings) "witness")) -}}
{{- $backupPort := include "quorate.backupPort" . -}}
{{- range $part := list "members" "gateways" "fanouts" "backups" -}}
{{- range index (default (dict) (index $values $part)) "env" -}}
{{- if regexMatch "^OTEL_EXPORTER_.*ENDPOINT$" .name -}}
{{- $_ := set $addresses (printf "the collector of %s in %s.env" .name $part) (get . "value") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $opensApiPorts := and (include "quorate.readsScale" .) (not (index $values.networkPolicy "apiServers")) -}}
{{- range $what, $address := $addresses -}}
{{- with include "quorate.remotePort" (default "" $address) -}}
{{- if not (or (eq . $backupPort) (include "quorate.allowsPort" (dict "rules" $values.networkPolicy.egress "port" (atoi .)))) -}}
{{- if and $opensApiPorts (has . (list "443" "6443")) (or (eq $what "the witness") (eq $values.topology "stacked")) }}

Only the NetworkPolicy for the API server lets members reach {{ $what }}. Allow port {{ . }} in networkPolicy.egress, too.
{{- else }}

WARNING: the chart's NetworkPolicy blocks {{ $what }}. Allow port {{ . }} in networkPolicy.egress.
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $values.serviceMonitor.enabled (not $values.networkPolicy.monitoring) }}

WARNING: the chart's NetworkPolicy blocks Prometheus. Name its pods in networkPolicy.monitoring.
{{- end -}}
{{- end -}}

{{- /* A value as text. toString would write a large number as 1e+09. */ -}}
{{- define "quorate.text" -}}
{{- ternary . (toJson .) (kindIs "string" .) -}}
{{- end -}}

{{- /* The value of a flag: a dictionary with name and value. Helm reads a plain on or off as a boolean, but some flags take only these words. */ -}}
{{- define "quorate.flagValue" -}}
{{- $takesWords := or (has .name (list "audit-log-subject" "direct-connections" "event-subjects" "page" "proxy")) (hasSuffix "-schedule" .name) -}}
{{- if and $takesWords (kindIs "bool" .value) -}}
{{- ternary (ternary "2383" "on" (eq .name "direct-connections")) "off" .value -}}
{{- else -}}
{{- include "quorate.text" .value -}}
{{- end -}}
{{- end -}}

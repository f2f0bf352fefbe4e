{{- /* The bytes of a quantity such as 768Mi. */ -}}
{{- define "quorate.bytes" -}}
{{- $text := toString . -}}
{{- $bytes := float64 $text -}}
{{- range $unit, $size := dict "k" 1000 "M" 1000000 "G" 1000000000 "T" 1000000000000 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- if hasSuffix $unit $text -}}
{{- $bytes = mulf (float64 (trimSuffix $unit $text)) $size -}}
{{- end -}}
{{- end -}}
{{- int $bytes -}}
{{- end -}}

{{- /*
A member's resources. Kubernetes refuses a memory request above the limit, which comes about if the values change only one of the
two. The one that still has the chart's default then follows the other.
*/ -}}
{{- define "quorate.memberResources" -}}
{{- $default := "1Gi" -}}
{{- $resources := deepCopy (default (dict) .Values.members.resources) -}}
{{- $request := index (default (dict) $resources.requests) "memory" -}}
{{- $limit := index (default (dict) $resources.limits) "memory" -}}
{{- if and $request $limit -}}
{{- if gt (float64 (include "quorate.bytes" $request)) (float64 (include "quorate.bytes" $limit)) -}}
{{- if eq (toString $limit) $default -}}
{{- $_ := set $resources.limits "memory" $request -}}
{{- else if eq (toString $request) $default -}}
{{- $_ := set $resources.requests "memory" $limit -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{- /* Kubernetes refuses to change the volumes of a StatefulSet, so an installed one keeps its size. If it can't be looked up, an upgrade assumes 10Gi, the size of the oldest volumes. */ -}}
{{- define "quorate.volumeSize" -}}
{{- if .Values.members.storage.size -}}
{{- .Values.members.storage.size -}}
{{- else -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) -}}
{{- range .spec.volumeClaimTemplates }}{{ .spec.resources.requests.storage }}{{ end -}}
{{- else -}}
{{- ternary "10Gi" "30Gi" .Release.IsUpgrade -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* The GiB that a member's volume needs: three times the quota, plus 4. */ -}}
{{- define "quorate.neededGi" -}}
{{- $quota := float64 (index (default (dict) .Values.members.settings) "quota-backend-bytes") -}}
{{- add 4 (int (ceil (divf (mulf 3 (default 8589934592 $quota)) 1073741824))) -}}
{{- end -}}

{{- include "quorate.rules" . }}
{{- $root := . }}
{{- $name := include "quorate.name" . }}
{{- $isNode := eq .Values.topology "services" }}
# The members that Helm knows. A leader that can't ask Kubernetes removes those without a file. Only the names count.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
data:
  {{- range $ordinal := until (int .Values.members.replicas) }}
  {{ $name }}-{{ $ordinal }}.yaml: ""
  {{- end }}
---
# The file that each pod starts from, also for the pods that `kubectl scale` may add. A cluster with one founder must not grow.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-settings
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
data:
  {{- $mayGrow := and (ne (include "quorate.readsScale" .) "") (ne (int .Values.members.founders) 1) }}
  {{- range $ordinal := until (ternary 9 (int .Values.members.replicas) $mayGrow) }}
  {{- if $isNode }}
  {{ $name }}-{{ $ordinal }}.env: |
    {{- include "quorate.nodeVariables" (dict "root" $root "ordinal" $ordinal) | nindent 4 }}
  {{- else }}
  {{ $name }}-{{ $ordinal }}.yaml: |
    {{- include "quorate.memberSettings" (dict "root" $root "ordinal" $ordinal) | nindent 4 }}
  {{- end }}
  {{- end }}

{{- if .Values.podDisruptionBudget.enabled }}
{{- $root := . }}
{{- $parts := list "member" }}
{{- if ne .Values.topology "stacked" }}
{{- $parts = list "member" "gateway" "fanout" }}
{{- if not .Values.brokers.urls }}
{{- $parts = append $parts "broker" }}
{{- end }}
{{- end }}
{{- range $component := $parts }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" $root }}-{{ $component }}
  labels:
    {{- include "quorate.labels" (dict "root" $root "component" $component) | nindent 4 }}
spec:
  maxUnavailable: {{ $root.Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "quorate.selector" (dict "root" $root "component" $component) | nindent 6 }}
{{- end }}
{{- end }}

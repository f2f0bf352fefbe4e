{{- include "quorate.rules" . }}
{{- $root := . }}
{{- $name := include "quorate.name" . }}
# One file for each member, because founders and later members need different settings. A member without a file is removed.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
data:
  {{- range $ordinal := until (int .Values.members.replicas) }}
  {{ $name }}-{{ $ordinal }}.yaml: |
    {{- include "quorate.memberSettings" (dict "root" $root "ordinal" $ordinal) | nindent 4 }}
  {{- end }}

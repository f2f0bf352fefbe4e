{{- if include "quorate.createsAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "quorate.account" . | quote }}
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- range $name, $value := . }}
    {{ quote $name }}: {{ include "quorate.text" $value | quote }}
    {{- end }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}

{{- if include "quorate.readsScale" . }}
{{- $name := include "quorate.name" . }}
{{- $part := dict "root" . "component" "member" }}
# A member that stops reads the scale of its StatefulSet, to learn whether its pod will come back.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-scale
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $name }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-scale
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-scale
subjects:
  - kind: ServiceAccount
    name: {{ include "quorate.account" . | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-scale
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" $part | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        - port: 443
        - port: 6443
      {{- with index .Values.networkPolicy "apiServers" }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}

{{- $name := include "quorate.name" . }}
{{- $part := dict "root" . "component" "member" }}
{{- $door := dict "root" . "component" (ternary "gateway" "member" (ne .Values.topology "stacked")) }}
# Names of single members. They find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" $part | nindent 4 }}
  ports:
    {{- if ne .Values.topology "services" }}
    - name: peer
      port: 2380
    - name: client
      port: 2379
    {{- end }}
    - name: metrics
      port: 2381
    {{- if and .Values.backups.enabled (eq .Values.topology "stacked") }}
    - name: backups
      port: 2382
    {{- end }}
---
# For clients: all members or gateways that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $door | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "quorate.selector" $door | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client

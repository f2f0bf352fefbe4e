{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "quorate.name" . }}
{{- $ports := dict "gateway" 2381 }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  endpoints:
    - port: metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with index .Values.serviceMonitor "job" }}
      relabelings:
        - action: replace
          targetLabel: job
          replacement: {{ quote . }}
      {{- end }}
    {{- if ne .Values.topology "stacked" }}
    - port: gateway
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
    {{- end }}
    {{- if eq .Values.topology "services" }}
    {{- $_ := set $ports "fanout" 2381 }}
    - port: fanout
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
    {{- end }}
    {{- if .Values.backups.enabled }}
    {{- $_ := set $ports "backups" 2382 }}
    - port: backups
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
    {{- end }}
{{- if ne .Values.topology "stacked" }}
{{- range $component, $port := $ports }}
{{- $part := dict "root" $ "component" $component }}
---
# A ServiceMonitor finds pods only through a Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $component }}-metrics
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- include "quorate.selector" $part | nindent 4 }}
  ports:
    - name: {{ $component }}
      port: {{ $port }}
{{- end }}
{{- end }}
{{- end }}

{{- if and .Values.backups.enabled (ne .Values.topology "stacked") }}
{{- $part := dict "root" . "component" "backups" }}
{{- $added := fromYaml (include "quorate.podAdditions" (dict "root" . "program" "backup-agent" "own" .Values.backups)) }}
# One of several agents makes the backups. In the stacked topology there is one in each member's pod, beside its broker.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "quorate.name" . }}-backups
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  replicas: {{ .Values.backups.replicas }}
  selector:
    matchLabels:
      {{- include "quorate.selector" $part | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.podLabels" $part | nindent 8 }}
    spec:
      serviceAccountName: {{ include "quorate.account" . | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- include "quorate.podSecurity" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "quorate.spread" $part | nindent 6 }}
      containers:
        - {{- include "quorate.backupAgent" (dict "root" . "added" $added "natsUrl" (include "quorate.brokerUrls" .) "brokerCredentials" "") | nindent 10 }}
      volumes:
        - name: scratch
          emptyDir: {}
        {{- include "quorate.backupVolumes" . | nindent 8 }}
        {{- with include "quorate.brokerVolumes" (dict "root" . "users" (list "backup")) }}
        {{- trim . | nindent 8 }}
        {{- end }}
        {{- include "quorate.items" (list 8 $added.volumes) }}
{{- end }}

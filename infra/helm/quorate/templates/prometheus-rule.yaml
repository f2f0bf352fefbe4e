{{- $given := default (dict) (index .Values "prometheusRule") }}
{{- if $given.enabled }}
{{- $name := include "quorate.name" . }}
{{- /* Each rule looks only at this release, by labels that the Prometheus operator adds. Kubernetes' own etcd has metrics of the same names. */}}
{{- $members := printf "namespace=%q,service=%q" .Release.Namespace (printf "%s-peers" $name) }}
{{- $allPods := printf "namespace=%q,service=~%q" .Release.Namespace (printf "%s-(peers|gateway-metrics|backups-metrics)" $name) }}
{{- $ofAllPods := "Gateway|Backup|Certificate|Credential|Watcher|WritesFail" }}
{{- if eq .Values.topology "services" }}
{{- $allPods = replace "|gateway-" "|fanout-metrics|gateway-" $allPods }}
{{- /* Gateways measure these, and a raft-node has none in its process. */}}
{{- $ofAllPods = printf "%s|Quota|Queue" $ofAllPods }}
{{- end }}
{{- /* Unlike the file of the rules, the chart knows which pods should run. So it also notices that all of them are gone. */}}
{{- $ifGone := dict "QuorateWithoutLeader" " or absent(up)" }}
{{- if .Values.backups.enabled }}
{{- $_ := set $ifGone "QuorateBackupWithoutAgent" " or absent(quorate_backup_active)" }}
{{- end }}
{{- $spec := fromYaml (.Files.Get "alerts.yaml") }}
{{- range $spec.groups }}
{{- range .rules }}
{{- /* A gateway in a pod of its own repeats the metrics of a member, so most rules leave it out. */}}
{{- $scope := ternary $allPods $members (regexMatch $ofAllPods .alert) }}
{{- $expr := printf "%s%s" .expr (default "" (index $ifGone .alert)) }}
{{- $expr = regexReplaceAll "\\b(up\\b|etcd_\\w+|quorate_\\w+)" $expr (printf "$1{%s}" $scope) }}
{{- $_ := set . "expr" ($expr | replace "}{" "," | replace "job=\"quorate\"" "endpoint!=\"backups\"") }}
{{- $_ := set .labels "namespace" $.Release.Namespace }}
{{- $_ := set .labels "release" $.Release.Name }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
    {{- with default .Values.serviceMonitor.labels $given.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}

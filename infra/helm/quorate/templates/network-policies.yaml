{{- if .Values.networkPolicy.enabled }}
{{- $root := . }}
{{- $name := include "quorate.name" . }}
{{- $isApart := ne .Values.topology "stacked" }}
{{- $servers := list "member" }}
{{- $onBrokers := list }}
{{- if $isApart }}
{{- $servers = list "member" "gateway" }}
{{- $onBrokers = list "member" "gateway" "fanout" }}
{{- if .Values.backups.enabled }}
{{- $onBrokers = append $onBrokers "backups" }}
{{- end }}
{{- end }}
{{- /* The pods without a client port, with their ports for metrics. */}}
{{- $others := dict }}
{{- if eq .Values.topology "services" }}
{{- $servers = list "gateway" }}
{{- $others = dict "member" 2381 "fanout" 2381 }}
{{- end }}
{{- if and $isApart .Values.backups.enabled }}
{{- $_ := set $others "backups" 2382 }}
{{- end }}
{{- /* Clients reach the client port, monitoring the metrics port, and nobody the rest. Policies do not hold up the kubelet's probes. */}}
{{- range $component := $servers }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-{{ $component }}-clients
  labels:
    {{- include "quorate.labels" (dict "root" $root "component" $component) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" (dict "root" $root "component" $component) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 2379
      from:
        - podSelector:
            matchLabels:
              quorate-client: "true"
        {{- with $root.Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $root.Values.networkPolicy.monitoring }}
    - ports:
        - port: 2381
        {{- if and $root.Values.backups.enabled (not $isApart) }}
        - port: 2382
        {{- end }}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
{{- range $component, $port := ternary (dict) $others (not .Values.networkPolicy.monitoring) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-{{ $component }}-metrics
  labels:
    {{- include "quorate.labels" (dict "root" $root "component" $component) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" (dict "root" $root "component" $component) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: {{ $port }}
      from:
        {{- toYaml $root.Values.networkPolicy.monitoring | nindent 8 }}
{{- end }}
---
# Members, and services in pods of their own, connect only to their brokers, and directly to members.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-member-peers
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  policyTypes: [Ingress, Egress]
  {{- if $isApart }}
  ingress: []
  {{- else }}
  ingress:
    - ports:
        - port: 2380
        - port: 2383
      from:
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" . "component" "member") | nindent 14 }}
  {{- end }}
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    {{- if and $isApart .Values.brokers.urls }}
    # A policy can't name hosts, so only the ports of the brokers count.
    - ports:
        {{- range $url := .Values.brokers.urls }}
        - port: {{ splitList ":" $url | last }}
        {{- end }}
    {{- else }}
    - ports:
        {{- if $isApart }}
        - port: 4222
        - port: 6222
        {{- else }}
        - port: 2380
        - port: 2383
        {{- end }}
      to:
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" . "component" (ternary "broker" "member" $isApart)) | nindent 14 }}
    {{- end }}
    {{- if $isApart }}
    - ports:
        - port: 2383
      to:
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" . "component" "member") | nindent 14 }}
    {{- end }}
    {{- with include "quorate.backupPort" . }}
    # The backup target. A rule for this port in networkPolicy.egress replaces this one, and can name addresses.
    - ports:
        - port: {{ . }}
    {{- end }}
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- if $isApart }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-member-direct
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "member") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" (dict "root" . "component" "member") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 2383
      from:
        {{- range $component := $onBrokers }}
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" $root "component" $component) | nindent 14 }}
        {{- end }}
{{- if not .Values.brokers.urls }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-brokers
  labels:
    {{- include "quorate.labels" (dict "root" . "component" "broker") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" (dict "root" . "component" "broker") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 4222
      from:
        {{- range $component := $onBrokers }}
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" $root "component" $component) | nindent 14 }}
        {{- end }}
        {{- with .Values.networkPolicy.brokerClients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports:
        - port: 6222
      from:
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" (dict "root" . "component" "broker") | nindent 14 }}
{{- end }}
{{- end }}
{{- end }}

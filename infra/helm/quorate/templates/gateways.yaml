{{- if ne .Values.topology "stacked" }}
{{- $name := include "quorate.name" . }}
{{- $tls := .Values.tls.client }}
{{- $brokerMounts := include "quorate.brokerMounts" (dict "root" . "users" (list "gateway")) }}
{{- $added := fromYaml (include "quorate.podAdditions" (dict "root" . "program" "kv-gateway" "own" .Values.gateways)) }}
{{- $gateway := dict "root" . "component" "gateway" }}
{{- $fanout := dict "root" . "component" "fanout" }}
# Gateways: the client port.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-gateways
  labels:
    {{- include "quorate.labels" $gateway | nindent 4 }}
spec:
  replicas: {{ .Values.gateways.replicas }}
  selector:
    matchLabels:
      {{- include "quorate.selector" $gateway | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.podLabels" $gateway | nindent 8 }}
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
      {{- include "quorate.spread" $gateway | nindent 6 }}
      containers:
        - name: gateway
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [kv-gateway]
          args:
            - --name=$(POD_NAME)
            - --cluster={{ .Values.cluster.token }}
            - --nats-url={{ include "quorate.brokerUrls" . }}
            - --broker-wait-ms={{ include "quorate.brokerWaitMs" . }}
            {{- with include "quorate.brokerLogin" (dict "root" . "user" "gateway" "format" "- --%s=%s") }}
            {{- trim . | nindent 12 }}
            {{- end }}
            - --listen-client-urls={{ include "quorate.clientScheme" . }}://0.0.0.0:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls={{ include "quorate.clientScheme" . }}://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            {{- if $tls.secretName }}
            - --cert-file=/tls/client/tls.crt
            - --key-file=/tls/client/tls.key
            {{- if $tls.clientAuth }}
            - --trusted-ca-file=/tls/client/ca.crt
            - --client-cert-auth
            {{- end }}
            {{- end }}
            {{- include "quorate.items" (list 12 $added.args) }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "quorate.items" (list 12 $added.env) }}
          ports:
            - name: client
              containerPort: 2379
            - name: metrics
              containerPort: 2381
          {{- include "quorate.probes" . | nindent 10 }}
          securityContext:
            {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources:
            {{- toYaml .Values.gateways.resources | nindent 12 }}
          volumeMounts:
            # `etcdctl snapshot save` needs room here for twice the stored data.
            - name: tmp
              mountPath: /tmp
            {{- if $tls.secretName }}
            - name: client-tls
              mountPath: /tls/client
              readOnly: true
            {{- end }}
            {{- with $brokerMounts }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- include "quorate.items" (list 12 $added.mounts) }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- with $tls.secretName }}
        - name: client-tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with include "quorate.brokerVolumes" (dict "root" . "users" (list "gateway")) }}
        {{- trim . | nindent 8 }}
        {{- end }}
        {{- include "quorate.items" (list 8 $added.volumes) }}
{{- $brokerMounts = include "quorate.brokerMounts" (dict "root" . "users" (list "fanout")) }}
{{- $added = fromYaml (include "quorate.podAdditions" (dict "root" . "program" "watch-fanout" "own" .Values.fanouts)) }}
{{- $hasProbes := eq .Values.topology "services" }}
---
# Fan-outs serve watchers. One that can't go on ends by itself.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-fanouts
  labels:
    {{- include "quorate.labels" $fanout | nindent 4 }}
spec:
  replicas: {{ .Values.fanouts.replicas }}
  selector:
    matchLabels:
      {{- include "quorate.selector" $fanout | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.podLabels" $fanout | nindent 8 }}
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
      {{- include "quorate.spread" $fanout | nindent 6 }}
      containers:
        - name: fanout
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [watch-fanout]
          args:
            - --name=$(POD_NAME)
            - --cluster={{ .Values.cluster.token }}
            - --nats-url={{ include "quorate.brokerUrls" . }}
            - --broker-wait-ms={{ include "quorate.brokerWaitMs" . }}
            {{- with include "quorate.brokerLogin" (dict "root" . "user" "fanout" "format" "- --%s=%s") }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- with .Values.cluster.eventPrefixes }}
            - {{ printf "--event-prefixes=%s" (join "," .) | quote }}
            {{- end }}
            {{- if $hasProbes }}
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- end }}
            {{- include "quorate.items" (list 12 $added.args) }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "quorate.items" (list 12 $added.env) }}
          {{- if $hasProbes }}
          ports:
            - name: metrics
              containerPort: 2381
          {{- include "quorate.probes" . | nindent 10 }}
          {{- end }}
          securityContext:
            {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources:
            {{- toYaml .Values.fanouts.resources | nindent 12 }}
      {{- if or $brokerMounts $added.mounts $added.volumes }}
          volumeMounts:
            {{- trim $brokerMounts | nindent 12 }}
            {{- include "quorate.items" (list 12 $added.mounts) }}
      volumes:
        {{- include "quorate.brokerVolumes" (dict "root" . "users" (list "fanout")) | trim | nindent 8 }}
        {{- include "quorate.items" (list 8 $added.volumes) }}
      {{- end }}
{{- end }}

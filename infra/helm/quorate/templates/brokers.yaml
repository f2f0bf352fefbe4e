{{- if and (ne .Values.topology "stacked") (not .Values.brokers.urls) }}
{{- $brokers := .Values.brokers }}
{{- $root := . }}
{{- $name := printf "%s-brokers" (include "quorate.name" .) }}
{{- $part := dict "root" . "component" "broker" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
data:
  nats-server.conf: |
    server_name: $POD_NAME
    listen: 0.0.0.0:4222
    http: 0.0.0.0:8222
    # Above what Quorate sends in one message (512 KiB), so that other clients have room too.
    max_payload: 8MB
    {{- /* docs/tasks/existing-nats.md#pings explains these two settings. */}}
    ping_interval: "5s"
    ping_max: 2
    # Lame duck mode: services leave the broker within seconds, and leaders transfer their leadership before.
    lame_duck_grace_period: "3s"
    lame_duck_duration: "30s"
    {{- if $brokers.usersSecret }}
    # The path begins at the folder of this file.
    include "../../brokers/users/permissions.conf"
    {{- end }}
    {{- if $brokers.tlsSecret }}
    tls {
      cert_file: "/brokers/tls/tls.crt"
      key_file: "/brokers/tls/tls.key"
      {{- if $brokers.clientCertSecret }}
      ca_file: "/brokers/client/ca.crt"
      verify: true
      {{- end }}
      timeout: 10
    }
    {{- end }}
    cluster {
      name: {{ .Values.cluster.token | quote }}
      listen: 0.0.0.0:6222
      {{- if $brokers.tlsSecret }}
      # The certificate doesn't name the addresses of pods, so clients must not learn them.
      no_advertise: true
      tls {
        cert_file: "/brokers/tls/tls.crt"
        key_file: "/brokers/tls/tls.key"
        ca_file: "/brokers/tls/ca.crt"
        timeout: 10
      }
      {{- end }}
      routes: [
        {{- range $ordinal := until (int .Values.brokers.replicas) }}
        "nats://{{ include "quorate.host" (dict "root" $root "set" $name "service" $name "ordinal" $ordinal) }}:6222"
        {{- end }}
      ]
    }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" $part | nindent 4 }}
  ports:
    - name: nats
      port: 4222
    - name: routes
      port: 6222
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.brokers.replicas }}
  podManagementPolicy: Parallel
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
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- include "quorate.podSecurity" . | nindent 8 }}
      {{- if ne .Values.members.antiAffinity "none" }}
      affinity:
        {{- include "quorate.antiAffinity" $part | nindent 8 }}
      {{- end }}
      containers:
        - name: broker
          image: {{ .Values.brokers.image | quote }}
          command: [nats-server]
          args: [--config, /etc/nats/nats-server.conf]
          env:
            # Fewer garbage collections: large answers make much garbage at once.
            - name: GOGC
              value: "400"
            - name: GOMEMLIMIT
              valueFrom:
                resourceFieldRef:
                  resource: limits.memory
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: nats
              containerPort: 4222
            - name: routes
              containerPort: 6222
            - name: monitor
              containerPort: 8222
          lifecycle:
            preStop:
              exec:
                command: [nats-server, --signal, ldm=1]
          readinessProbe:
            httpGet:
              path: /healthz
              port: monitor
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /healthz
              port: monitor
            periodSeconds: 10
            failureThreshold: 6
          securityContext:
            {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources:
            {{- toYaml .Values.brokers.resources | nindent 12 }}
          volumeMounts:
            - name: settings
              mountPath: /etc/nats
              readOnly: true
            {{- if $brokers.usersSecret }}
            - name: users
              mountPath: /brokers/users
              readOnly: true
            {{- end }}
            {{- if $brokers.tlsSecret }}
            - name: tls
              mountPath: /brokers/tls
              readOnly: true
            {{- end }}
            {{- if $brokers.clientCertSecret }}
            - name: client
              mountPath: /brokers/client
              readOnly: true
            {{- end }}
      volumes:
        - name: settings
          configMap:
            name: {{ $name }}
        {{- with $brokers.usersSecret }}
        - name: users
          secret:
            secretName: {{ . | quote }}
            items:
              - key: permissions.conf
                path: permissions.conf
        {{- end }}
        {{- with $brokers.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with $brokers.clientCertSecret }}
        - name: client
          secret:
            secretName: {{ . | quote }}
            items:
              - key: ca.crt
                path: ca.crt
        {{- end }}
{{- end }}

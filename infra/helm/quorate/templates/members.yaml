{{- $name := include "quorate.name" . }}
{{- $part := dict "root" . "component" "member" }}
{{- $members := .Values.members }}
{{- $hasAgent := and .Values.backups.enabled (eq .Values.topology "stacked") }}
{{- $restores := include "quorate.initialBackup" . }}
{{- $witness := default (dict) (index .Values "witness") }}
{{- $readsScale := include "quorate.readsScale" . }}
{{- $isNode := eq .Values.topology "services" }}
{{- $logins := dict "root" . "users" (list (ternary "node" "member" $isNode) "admin") }}
{{- $volumes := default (list) $members.volumes }}
{{- $mounts := default (list) $members.volumeMounts }}
{{- with $witness.claimName }}
{{- $volumes = prepend $volumes (dict "name" "witness" "persistentVolumeClaim" (dict "claimName" .)) }}
{{- $mounts = prepend $mounts (dict "name" "witness" "mountPath" "/witness") }}
{{- end }}
{{- $backupsClaim := and (or .Values.backups.enabled $restores) .Values.backups.claimName }}
{{- $added := fromYaml (include "quorate.oncePerClaim" (dict "backups" $backupsClaim "volumes" $volumes "mounts" $mounts)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $part | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ $members.replicas }}
  # Founders wait for each other, so none becomes ready alone. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: {{ $members.storage.whenScaled }}
  selector:
    matchLabels:
      {{- include "quorate.selector" $part | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.podLabels" $part | nindent 8 }}
      {{- if or (not $isNode) $members.podAnnotations }}
      annotations:
      {{- end }}
        {{- if not $isNode }}
        checksum/settings: {{ include "quorate.sharedSettings" . | sha256sum }}
        {{- end }}
        {{- with $members.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "quorate.account" . | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $members.terminationGracePeriodSeconds }}
      securityContext:
        {{- include "quorate.podSecurity" . | nindent 8 }}
      {{- with $members.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $members.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $members.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if ne $members.antiAffinity "none" }}
      affinity:
        {{- include "quorate.antiAffinity" $part | nindent 8 }}
      {{- end }}
      {{- include "quorate.spread" $part | nindent 6 }}
      containers:
        - name: {{ ternary "raft-node" "member" $isNode }}
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if $isNode }}
          {{- include "quorate.nodeCommand" . | nindent 10 }}
          {{- else }}
          command: [quorate, member]
          args: ["--config-file=/etc/quorate-settings/$(POD_NAME).yaml"]
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # These count unless members.settings says otherwise. A pod keeps its variables until it is replaced, unlike its file.
            - name: QUORATE_AUTO_HEAL
              value: "true"
            - name: QUORATE_MEMBER_FILES
              value: /etc/quorate
            - name: QUORATE_DEFAULT_AUTO_COMPACTION_MODE
              value: space
            {{- if or $witness.address $witness.claimName }}
            - name: QUORATE_WITNESS
              value: {{ ternary $witness.address "file:///witness" (not $witness.claimName) | quote }}
            {{- end }}
            {{- if .Values.backups.enabled }}
            - name: QUORATE_BACKUP_TARGET
              value: {{ ternary .Values.backups.target "/backups" (not .Values.backups.claimName) | quote }}
            {{- end }}
            {{- if index $members "siteFromZone" }}
            - name: QUORATE_SITE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            {{- if ne .Values.topology "stacked" }}
            - name: QUORATE_BROKER_WAIT_MS
              value: {{ include "quorate.brokerWaitMs" . | quote }}
            {{- end }}
            {{- if $readsScale }}
            - name: QUORATE_KUBERNETES_ACCOUNT
              value: /kubernetes
            {{- end }}
            # For `kubectl exec {{ $name }}-0 -- quorate member list`; the member itself does not read it.
            - name: QUORATE_CLUSTER
              value: {{ .Values.cluster.token | quote }}
            {{- if ne .Values.topology "stacked" }}
            - name: QUORATE_NATS_URL
              value: {{ include "quorate.brokerUrls" . }}
            {{- with include "quorate.credentialsFile" (dict "root" . "user" "admin") }}
            - name: QUORATE_BROKER_CREDENTIALS
              value: {{ . }}
            {{- end }}
            {{- if .Values.brokers.tlsSecret }}
            - name: QUORATE_BROKER_TRUSTED_CA_FILE
              value: /brokers/ca/ca.crt
            {{- end }}
            {{- if .Values.brokers.clientCertSecret }}
            - name: QUORATE_BROKER_CERT_FILE
              value: /brokers/client/tls.crt
            - name: QUORATE_BROKER_KEY_FILE
              value: /brokers/client/tls.key
            {{- end }}
            {{- end }}
            {{- with $members.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- with and .Values.backups.enabled (get (fromYaml (include "quorate.targetEnv" .)) "env") }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if or $witness.credentialsSecret (and (or $restores .Values.backups.enabled) .Values.backups.credentialsSecret) }}
          envFrom:
            {{- with $witness.credentialsSecret }}
            - secretRef:
                name: {{ . | quote }}
                optional: true
            {{- end }}
            {{- if and $restores .Values.backups.credentialsSecret }}
            - secretRef:
                name: {{ .Values.backups.credentialsSecret | quote }}
                optional: true
            {{- else if and .Values.backups.enabled .Values.backups.credentialsSecret }}
            # With this prefix they count only for the listing of the target, and not for the witness.
            - prefix: BACKUP_
              secretRef:
                name: {{ .Values.backups.credentialsSecret | quote }}
                optional: true
            {{- end }}
          {{- end }}
          ports:
            {{- if not $isNode }}
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            {{- end }}
            - name: metrics
              containerPort: 2381
            - name: direct
              containerPort: 2383
          {{- include "quorate.probes" . | nindent 10 }}
          securityContext:
            {{- include "quorate.containerSecurity" . | nindent 12 }}
          resources:
            {{- include "quorate.memberResources" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: settings
              mountPath: /etc/quorate
              readOnly: true
            - name: pod-settings
              mountPath: /etc/quorate-settings
              readOnly: true
            {{- if $readsScale }}
            - name: kubernetes-account
              mountPath: /kubernetes
              readOnly: true
            {{- end }}
            {{- if $restores }}
            {{- include "quorate.backupMounts" . | nindent 12 }}
            {{- else if .Values.backups.enabled }}
            {{- /* An empty initial member lists the backups, and quorate recover reads them. */}}
            {{- if .Values.backups.claimName }}
            - name: backups
              mountPath: /backups
              readOnly: true
            {{- end }}
            {{- if .Values.backups.credentialsSecret }}
            - name: backup-credentials
              mountPath: /credentials
              readOnly: true
            {{- end }}
            {{- if .Values.backups.encryptionSecret }}
            - name: encryption
              mountPath: /encryption
              readOnly: true
            {{- end }}
            {{- end }}
            - name: tmp
              mountPath: /tmp
            {{- if and (not $isNode) .Values.tls.client.secretName }}
            - name: client-tls
              mountPath: /tls/client
              readOnly: true
            {{- end }}
            {{- if .Values.tls.peer.secretName }}
            - name: peer-tls
              mountPath: /tls/peer
              readOnly: true
            {{- end }}
            {{- with include "quorate.brokerMounts" $logins }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- include "quorate.items" (list 12 $added.mounts) }}
        {{- if $hasAgent }}
        {{- $agent := fromYaml (include "quorate.serviceAdditions" (dict "root" . "program" "backup-agent" "own" .Values.backups)) }}
        {{- $once := fromYaml (include "quorate.oncePerClaim" (dict "backups" $backupsClaim "volumes" $volumes "mounts" $agent.mounts)) }}
        - {{- include "quorate.backupAgent" (dict "root" . "added" (set $agent "mounts" $once.mounts) "natsUrl" "nats://127.0.0.1:4222" "brokerCredentials" "/data/quorate/broker/backup.nkey") | nindent 10 }}
        {{- end }}
      volumes:
        {{- if $hasAgent }}
        - name: scratch
          emptyDir: {}
        {{- end }}
        {{- if or .Values.backups.enabled $restores }}
        {{- include "quorate.backupVolumes" . | nindent 8 }}
        {{- end }}
        - name: settings
          configMap:
            name: {{ $name }}-members
        - name: pod-settings
          configMap:
            name: {{ $name }}-settings
        {{- if $readsScale }}
        - name: kubernetes-account
          projected:
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
                  optional: true
              - downwardAPI:
                  items:
                    - path: namespace
                      fieldRef:
                        fieldPath: metadata.namespace
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- with and (not $isNode) .Values.tls.client.secretName }}
        - name: client-tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.tls.peer.secretName }}
        - name: peer-tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with include "quorate.brokerVolumes" $logins }}
        {{- trim . | nindent 8 }}
        {{- end }}
        {{- include "quorate.items" (list 8 $added.volumes) }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $members.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "quorate.volumeSize" . }}

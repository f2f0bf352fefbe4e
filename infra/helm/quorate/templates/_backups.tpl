{{- /* A backup agent as a container: a dictionary with root, natsUrl, added (see quorate.serviceAdditions), and brokerCredentials if it runs in a member's pod. */ -}}
{{- define "quorate.backupAgent" -}}
{{- $backups := .root.Values.backups -}}
{{- $isBesideMember := ne .brokerCredentials "" -}}
name: backups
image: {{ include "quorate.image" .root | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
{{- if $isBesideMember }}
# Kubernetes takes a pod from its clients while any container is down. So this one never ends, and has no probe.
command:
  - /bin/sh
  - -c
  - |
    agent() {
      {{- with $backups.credentialsSecret }}
      # A Secret that is made after the start of the pod arrives only as files.
      for file in /credentials/*; do
        [ -f "$file" ] || { echo "The Secret {{ . }} is missing or empty." >&2; return 1; }
        case $file in */AWS_*) read -r value <"$file"; export "${file##*/}=$value" ;; esac
      done
      {{- end }}
      exec backup-agent "$@"
    }
    trap 'kill $!; wait; exit 0' TERM
    while :; do
      agent "$@" &
      wait $!
      echo "The backup agent has ended with $?, and starts again in 10 s." >&2
      node -e 'setTimeout(() => {}, 10000)' &
      wait $!
    done
  - backups
{{- else }}
command: [backup-agent]
{{- end }}
args:
  {{- /* The members remember a directory by its agent's name, and a Deployment's pods get new ones. */}}
  - --name={{ if and $backups.claimName (not $isBesideMember) }}backups{{ else }}$(POD_NAME){{ end }}
  - --cluster={{ .root.Values.cluster.token }}
  - --nats-url={{ .natsUrl }}
  {{- with .brokerCredentials }}
  - --broker-credentials={{ . }}
  {{- end }}
  {{- with include "quorate.brokerLogin" (dict "root" .root "user" "backup" "format" "- --%s=%s") }}
  {{- trim . | nindent 2 }}
  {{- end }}
  - --listen-metrics-urls=http://0.0.0.0:2382
  {{- if $backups.claimName }}
  - --target=/backups
  {{- else }}
  - {{ printf "--target=%s" $backups.target | quote }}
  {{- end }}
  {{- if $backups.encryptionSecret }}
  - --encryption-key-file=/encryption/key
  {{- end }}
  {{- include "quorate.items" (list 2 .added.args) }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  {{- include "quorate.items" (list 2 .added.env) }}
{{- with $backups.credentialsSecret }}
envFrom:
  - secretRef:
      name: {{ . | quote }}
      optional: {{ $isBesideMember }}
{{- end }}
ports:
  - name: backups
    containerPort: 2382
{{- if not $isBesideMember }}
livenessProbe:
  httpGet:
    path: /livez
    port: backups
  initialDelaySeconds: 30
  periodSeconds: 10
  timeoutSeconds: 15
  failureThreshold: 8
{{- end }}
securityContext:
  {{- include "quorate.containerSecurity" .root | nindent 2 }}
resources:
  {{- toYaml $backups.resources | nindent 2 }}
volumeMounts:
  - name: scratch
    mountPath: /tmp
  {{- if $isBesideMember }}
  - name: data
    mountPath: /data
    readOnly: true
  {{- end }}
  {{- with include "quorate.brokerMounts" (dict "root" .root "users" (list "backup")) }}
  {{- trim . | nindent 2 }}
  {{- end }}
  {{- include "quorate.backupMounts" .root | nindent 2 }}
  {{- include "quorate.items" (list 2 .added.mounts) }}
{{- end -}}

{{- /* The claim and the Secrets of the backups, for an agent or for a member that restores. */ -}}
{{- define "quorate.backupMounts" -}}
{{- if .Values.backups.claimName }}
- name: backups
  mountPath: /backups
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
{{- end -}}

{{- define "quorate.backupVolumes" -}}
{{- with .Values.backups.claimName }}
- name: backups
  persistentVolumeClaim:
    claimName: {{ . | quote }}
{{- end }}
{{- with .Values.backups.credentialsSecret }}
- name: backup-credentials
  secret:
    secretName: {{ . | quote }}
    defaultMode: 0440
    optional: true
{{- end }}
{{- with .Values.backups.encryptionSecret }}
- name: encryption
  secret:
    secretName: {{ . | quote }}
    defaultMode: 0440
    # A missing key must not keep a member from starting. The agent makes no backup without it.
    optional: true
{{- end }}
{{- end -}}

{{- /*
The agents' variables for S3, with those that they refer to as $(NAME), for the members that list the target. With the prefix BACKUP_ they don't
count for the witness.
*/ -}}
{{- define "quorate.targetEnv" -}}
{{- $taken := list -}}
{{- range .Values.members.env -}}
{{- $taken = append $taken .name -}}
{{- end -}}
{{- $env := list -}}
{{- range reverse (default (list) (index .Values.backups "env")) -}}
{{- $reference := printf "$(%s)" .name -}}
{{- if or (regexMatch "^(AWS_|NODE_EXTRA_CA_CERTS$|(HTTPS?|NO)_PROXY$)" (upper .name)) (contains $reference (toJson $env)) -}}
{{- $entry := set (deepCopy .) "name" (printf "BACKUP_%s" .name) -}}
{{- $env = get (fromYaml (replace $reference (printf "$(%s)" $entry.name) (toJson (dict "env" $env)))) "env" -}}
{{- /* A missing Secret of the agents must not keep a member from starting. */ -}}
{{- with or (dig "valueFrom" "secretKeyRef" "" $entry) (dig "valueFrom" "configMapKeyRef" "" $entry) -}}
{{- $_ := set . "optional" true -}}
{{- end -}}
{{- if not (has $entry.name $taken) -}}
{{- $env = prepend $env $entry -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "env" $env) -}}
{{- end -}}

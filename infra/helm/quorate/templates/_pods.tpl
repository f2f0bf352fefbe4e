{{- /* The defaults of both security contexts are not in values.yaml, because `helm upgrade --reuse-values` would leave them out. */ -}}
{{- define "quorate.podSecurity" -}}
{{- $own := dict "runAsNonRoot" true "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- include "quorate.changed" (dict "own" $own "given" (index .Values "podSecurityContext")) -}}
{{- end -}}

{{- define "quorate.containerSecurity" -}}
{{- $own := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- include "quorate.changed" (dict "own" $own "given" (index .Values "containerSecurityContext")) -}}
{{- end -}}

{{- /* The fields of own, changed by those of given. Null or an empty text removes a field. */ -}}
{{- define "quorate.changed" -}}
{{- $fields := .own -}}
{{- range $name, $value := .given -}}
{{- if has (toJson $value) (list "null" (quote "")) -}}
{{- $_ := unset $fields $name -}}
{{- else if and (kindIs "map" $value) (index $fields $name) -}}
{{- $_ := set $fields $name (fromYaml (include "quorate.changed" (dict "own" (index $fields $name) "given" $value))) -}}
{{- else -}}
{{- $_ := set $fields $name $value -}}
{{- end -}}
{{- end -}}
{{- toYaml $fields -}}
{{- end -}}

{{- /* A dictionary with root and component. A given label never replaces one by which the pods are selected. */ -}}
{{- define "quorate.podLabels" -}}
{{- $selector := include "quorate.selector" . -}}
{{- $selector -}}
{{- range $name, $value := index .root.Values "podLabels" -}}
{{- if not (index (fromYaml $selector) $name) }}
{{ quote $name }}: {{ include "quorate.text" $value | quote }}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Pods get an account of their own only on request, because the default one may carry their pull secrets or their identity for S3. */ -}}
{{- define "quorate.createsAccount" -}}
{{- $account := default (dict) (index .Values "serviceAccount") -}}
{{- $given := toString $account.create -}}
{{- if or (eq $given "true") (and (ne $given "false") $account.annotations) }}true{{ end -}}
{{- end -}}

{{- define "quorate.account" -}}
{{- $account := default (dict) (index .Values "serviceAccount") -}}
{{- default (ternary "default" (include "quorate.name" .) (not (include "quorate.createsAccount" .))) $account.name -}}
{{- end -}}

{{- /* Probes are answered on the metrics port: it needs no certificate, and the kubelet has none. */ -}}
{{- define "quorate.probes" -}}
# A new member waits for the others, and may have to fetch a snapshot. This limit is long enough for both. A restore gets two hours.
startupProbe:
  httpGet:
    path: /livez
    port: metrics
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: {{ if include "quorate.initialBackup" . }}1440{{ else }}120{{ end }}
readinessProbe:
  httpGet:
    path: /readyz
    port: metrics
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: 3
# Finds a process that hangs. A process that can't go on ends by itself.
livenessProbe:
  httpGet:
    path: /livez
    port: metrics
  periodSeconds: 10
  timeoutSeconds: 15
  failureThreshold: 8
{{- end -}}

{{- /* Keeps the pods of a part off each other's nodes: a dictionary with root and component. */ -}}
{{- define "quorate.antiAffinity" -}}
{{- $how := .root.Values.members.antiAffinity -}}
{{- if eq $how "required" }}
podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/hostname
      labelSelector:
        matchLabels:
          {{- include "quorate.selector" . | nindent 10 }}
{{- else if eq $how "preferred" }}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "quorate.selector" . | nindent 12 }}
{{- end }}
{{- end -}}

{{- define "quorate.spread" -}}
{{- if .root.Values.members.spreadOver -}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: {{ .root.Values.members.spreadOver | quote }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "quorate.selector" . | nindent 8 }}
{{- end }}
{{- end -}}

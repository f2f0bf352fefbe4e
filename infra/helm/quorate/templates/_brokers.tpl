{{- define "quorate.brokerUrls" -}}
{{- $root := . -}}
{{- $set := printf "%s-brokers" (include "quorate.name" .) -}}
{{- $scheme := ternary "nats" "tls" (not .Values.brokers.tlsSecret) -}}
{{- $parts := list -}}
{{- range $ordinal := until (int .Values.brokers.replicas) -}}
{{- $parts = append $parts (printf "%s://%s:4222" $scheme (include "quorate.host" (dict "root" $root "set" $set "service" $set "ordinal" $ordinal))) -}}
{{- end -}}
{{- join "," (default $parts .Values.brokers.urls) -}}
{{- end -}}

{{- /* The brokers' pods may need minutes for their nodes and their image. The others wait as long as their startup probe does. */ -}}
{{- define "quorate.brokerWaitMs" -}}
600000
{{- end -}}

{{- /* The Secret that holds only this user's credentials, if there is one: a dictionary with root and user. */ -}}
{{- define "quorate.credentialsSecret" -}}
{{- $part := get (dict "member" "members" "node" "members" "gateway" "gateways" "fanout" "fanouts" "backup" "backups" "admin" "admin") .user -}}
{{- dig "credentialsSecrets" $part "" (default (dict) .root.Values.brokers) -}}
{{- end -}}

{{- /* The file with a user's credentials, if it has any: a dictionary with root and user. */ -}}
{{- define "quorate.credentialsFile" -}}
{{- if include "quorate.credentialsSecret" . -}}
/brokers/{{ .user }}/user.creds
{{- else if get (default (dict) .root.Values.brokers) "usersSecret" -}}
/brokers/users/{{ .user }}-all.nkey
{{- end -}}
{{- end -}}

{{- /* The login at the brokers: a dictionary with root, user, and format, which makes a line of a flag's name and value. */ -}}
{{- define "quorate.brokerLogin" -}}
{{- $brokers := default (dict) .root.Values.brokers -}}
{{- $lines := list -}}
{{- with include "quorate.credentialsFile" . -}}
{{- $lines = append $lines (printf $.format "broker-credentials" .) -}}
{{- end -}}
{{- if $brokers.tlsSecret -}}
{{- $lines = append $lines (printf .format "broker-trusted-ca-file" "/brokers/ca/ca.crt") -}}
{{- end -}}
{{- if $brokers.clientCertSecret -}}
{{- $lines = append $lines (printf .format "broker-cert-file" "/brokers/client/tls.crt") -}}
{{- $lines = append $lines (printf .format "broker-key-file" "/brokers/client/tls.key") -}}
{{- end -}}
{{- range $line := $lines }}
{{ $line }}
{{- end -}}
{{- end -}}

{{- /* A dictionary with root and users. No mount has a subPath, with which a renewed Secret would never arrive. */ -}}
{{- define "quorate.brokerMounts" -}}
{{- $brokers := default (dict) .root.Values.brokers -}}
{{- $shared := list -}}
{{- range $user := .users }}
{{- with include "quorate.credentialsSecret" (dict "root" $.root "user" $user) }}
- name: broker-{{ $user }}
  mountPath: /brokers/{{ $user }}
  readOnly: true
{{- else }}
{{- $shared = append $shared $user }}
{{- end }}
{{- end }}
{{- if and $brokers.usersSecret $shared }}
- name: broker-users
  mountPath: /brokers/users
  readOnly: true
{{- end }}
{{- if $brokers.tlsSecret }}
- name: broker-ca
  mountPath: /brokers/ca
  readOnly: true
{{- end }}
{{- if $brokers.clientCertSecret }}
- name: broker-client
  mountPath: /brokers/client
  readOnly: true
{{- end }}
{{- end -}}

{{- /* A pod gets only the secrets of its own users, and not the brokers' key: a dictionary with root and users. */ -}}
{{- define "quorate.brokerVolumes" -}}
{{- $brokers := default (dict) .root.Values.brokers -}}
{{- $shared := list -}}
{{- range $user := .users }}
{{- with include "quorate.credentialsSecret" (dict "root" $.root "user" $user) }}
- name: broker-{{ $user }}
  secret:
    secretName: {{ . | quote }}
    defaultMode: 0440
    items:
      - key: {{ default "user.creds" $brokers.credentialsKey | quote }}
        path: user.creds
{{- else }}
{{- $shared = append $shared $user }}
{{- end }}
{{- end }}
{{- if and $brokers.usersSecret $shared }}
- name: broker-users
  secret:
    secretName: {{ $brokers.usersSecret | quote }}
    defaultMode: 0440
    items:
      {{- range $user := $shared }}
      - key: {{ $user }}-all.nkey
        path: {{ $user }}-all.nkey
      {{- end }}
{{- end }}
{{- with $brokers.tlsSecret }}
- name: broker-ca
  secret:
    secretName: {{ . | quote }}
    items:
      - key: ca.crt
        path: ca.crt
{{- end }}
{{- with $brokers.clientCertSecret }}
- name: broker-client
  secret:
    secretName: {{ . | quote }}
    defaultMode: 0440
{{- end }}
{{- end -}}

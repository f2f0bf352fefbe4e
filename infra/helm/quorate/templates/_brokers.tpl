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

{{- /* The login at the brokers: a dictionary with root, user, and format, which makes a line of a flag's name and value. */ -}}
{{- define "quorate.brokerLogin" -}}
{{- $brokers := default (dict) .root.Values.brokers -}}
{{- $lines := list -}}
{{- if $brokers.usersSecret -}}
{{- $lines = append $lines (printf .format "broker-credentials" (printf "/brokers/users/%s-all.nkey" .user)) -}}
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

{{- define "quorate.brokerMounts" -}}
{{- $brokers := default (dict) .Values.brokers -}}
{{- if $brokers.usersSecret }}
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
{{- if $brokers.usersSecret }}
- name: broker-users
  secret:
    secretName: {{ $brokers.usersSecret | quote }}
    defaultMode: 0440
    items:
      {{- range $user := .users }}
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

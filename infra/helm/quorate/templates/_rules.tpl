{{- /* Rules between values, which the schema cannot tell. */ -}}
{{- define "quorate.rules" -}}
{{- $tls := .Values.tls -}}
{{- if and (not $tls.insecure) (not $tls.client.secretName) -}}
{{- fail "tls.client.secretName: name the Secret with the certificate for clients (tls.crt, tls.key, ca.crt), or set tls.insecure to true where the network is trusted" -}}
{{- end -}}
{{- if and (eq .Values.topology "stacked") (not $tls.insecure) (not $tls.peer.secretName) -}}
{{- fail "tls.peer.secretName: name the Secret with the members' certificate (tls.crt, tls.key, ca.crt), or set tls.insecure to true where the network is trusted" -}}
{{- end -}}
{{- $brokers := default (dict) .Values.brokers -}}
{{- $isServices := eq .Values.topology "services" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) -}}
{{- if ne $isServices (eq (get (first .spec.template.spec.containers) "name") "raft-node") -}}
{{- fail "topology: a running release can't change to or from services. See \"Change the topology\" in the chart's README" -}}
{{- end -}}
{{- end -}}
{{- if $isServices -}}
{{- include "quorate.nodeRules" . -}}
{{- end -}}
{{- $credentials := default (dict) $brokers.credentialsSecrets -}}
{{- $hasCredentials := join "" (values $credentials) -}}
{{- if ne .Values.topology "stacked" -}}
{{- if and $hasCredentials (not $brokers.usersSecret) -}}
{{- if not $brokers.urls -}}
{{- fail "brokers.credentialsSecrets needs brokers.urls. The chart's own brokers take their users from brokers.usersSecret" -}}
{{- end -}}
{{- range list "members" "gateways" "fanouts" "backups" -}}
{{- if and (not (get $credentials .)) (or (ne . "backups") $.Values.backups.enabled) -}}
{{- fail (printf "brokers.credentialsSecrets.%s: name the Secret with which these pods log in to the brokers" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and (not $tls.insecure) (not $brokers.tlsSecret) (contains "nats://" (include "quorate.brokerUrls" .)) -}}
{{- fail (printf "brokers.tlsSecret: without it, the topology %s speaks to brokers in the clear. Name the Secret with their certificate, or set tls.insecure to true where the network is trusted" .Values.topology) -}}
{{- end -}}
{{- if and (not $tls.insecure) (not $brokers.usersSecret) (not $hasCredentials) -}}
{{- fail "brokers.usersSecret: without users, whoever reaches a broker may do everything. Name the Secret with the files of quorate broker-config, or set brokers.credentialsSecrets, or set tls.insecure to true where the network is trusted" -}}
{{- end -}}
{{- if and $brokers.clientCertSecret (not $brokers.tlsSecret) (not $brokers.urls) -}}
{{- fail "brokers.clientCertSecret needs brokers.tlsSecret" -}}
{{- end -}}
{{- else if or $brokers.urls $brokers.tlsSecret $brokers.usersSecret $brokers.clientCertSecret $hasCredentials -}}
{{- fail "brokers: urls and Secrets need topology: external or services, because in stacked each member brings its broker" -}}
{{- else -}}
{{- range list "gateways" "fanouts" -}}
{{- $own := default (dict) (index $.Values .) -}}
{{- if or $own.settings $own.env -}}
{{- fail (printf "%s: settings and env need topology: external or services. In stacked, use those of members" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $witness := default (dict) (index .Values "witness") -}}
{{- $initialMembers := int .Values.members.founders -}}
{{- if and (or (eq $initialMembers 2) (eq $initialMembers 4)) (not $witness.address) (not $witness.claimName) -}}
{{- fail "members.founders: an even number survives no more losses than one member less. Set witness.address or witness.claimName, or take an odd number" -}}
{{- end -}}
{{- $restores := include "quorate.initialBackup" . -}}
{{- if and $restores (eq (int .Values.members.founders) 0) -}}
{{- fail "backups.restore: only initial members restore a backup. Set members.founders to 1, 3 or 5, or clear backups.restore" -}}
{{- end -}}
{{- if and (or .Values.backups.enabled $restores) (not .Values.backups.target) (not .Values.backups.claimName) -}}
{{- fail "backups.target: say where backups go, such as s3://bucket/prefix?region=…, or name a claim with backups.claimName" -}}
{{- end -}}
{{- if and (eq (int .Values.members.founders) 1) (gt (int .Values.members.replicas) 1) -}}
{{- fail "members.founders: set it to 0 once a cluster of one grows; as 1, the first member would bootstrap an empty cluster if it lost its volume" -}}
{{- end -}}
{{- end -}}

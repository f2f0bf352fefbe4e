{{- /*
The volumes for the files that a service's settings and variables name: a dictionary with root, program, own, settings and env.
Returns mounts, volumes, warnings, and auditLog, which is the path that the gateway must use.
*/ -}}
{{- define "quorate.serviceFiles" -}}
{{- $values := .root.Values -}}
{{- $auditLog := get .settings "audit-log" -}}
{{- if and $auditLog (not (hasPrefix "/" $auditLog)) -}}
{{- /* /data is the working directory of the image. */ -}}
{{- $auditLog = clean (printf "/data/%s" $auditLog) -}}
{{- end -}}
{{- $texts := list $auditLog -}}
{{- range $name, $text := .settings -}}
{{- if regexMatch "-(file|directory|outputs)$|^auth-token$" $name -}}
{{- $texts = append $texts $text -}}
{{- end -}}
{{- end -}}
{{- range .env -}}
{{- $texts = append $texts (get . "value") -}}
{{- end -}}
{{- /* Each path stands between a comma and a slash, also one inside jwt,pub-key=PATH. */ -}}
{{- $paths := printf ",%s/" (regexReplaceAll "[,=]" (join "," $texts) "/,") -}}

{{- $offered := default (list) $values.members.volumeMounts -}}
{{- $known := dict -}}
{{- range $side := ternary (list "peer") (list "client" "peer") (eq .program "kv-gateway") -}}
{{- with dig $side "secretName" "" $values.tls -}}
{{- $name := printf "%s-tls" $side -}}
{{- $offered = append $offered (dict "name" $name "mountPath" (printf "/tls/%s" $side) "readOnly" true) -}}
{{- $_ := set $known $name (dict "name" $name "secret" (dict "secretName" . "defaultMode" 288)) -}}
{{- end -}}
{{- end -}}
{{- range concat (default (list) $values.members.volumes) (default (list) (get .own "volumes")) -}}
{{- $_ := set $known .name . -}}
{{- end -}}

{{- $mounts := default (list) (get .own "volumeMounts") -}}
{{- $taken := ternary (list "/backups" "/credentials" "/encryption") (list) (eq .program "backup-agent") -}}
{{- range $mounts -}}
{{- $taken = append $taken (clean (get . "mountPath")) -}}
{{- end -}}
{{- range $offered -}}
{{- $at := clean (get . "mountPath") -}}
{{- if and (hasKey $known .name) (contains (printf ",%s/" $at) $paths) (not (has $at $taken)) -}}
{{- $mounts = append $mounts . -}}
{{- end -}}
{{- end -}}
{{- $volumes := default (list) (get .own "volumes") -}}
{{- $auditMount := dict "name" "" "mountPath" "" -}}
{{- range $mounts -}}
{{- with get $known .name -}}
{{- $volumes = uniq (append $volumes .) -}}
{{- end -}}
{{- if and (hasPrefix (printf "%s/" (clean (get . "mountPath"))) $auditLog) (gt (len (get . "mountPath")) (len $auditMount.mountPath)) -}}
{{- $auditMount = . -}}
{{- end -}}
{{- end -}}

{{- $warnings := list -}}
{{- range $name, $text := .settings -}}
{{- if and (regexMatch "-file$|^auth-token$" $name) (regexMatch "(^|=)/data/" $text) (not (contains "\"/data" (toJson $mounts))) -}}
{{- $warnings = append $warnings (printf "%s can't start, because %s names a file on a member's data volume.\nPut the file into a Secret, and mount it with members.volumes and members.volumeMounts." $.program $name) -}}
{{- end -}}
{{- end -}}
{{- if $auditLog -}}
{{- $volume := default (dict "emptyDir" (dict)) (get $known $auditMount.name) -}}
{{- if and (not $auditMount.name) (not (has (dir $auditLog) (list "/" "/dev" "/tmp"))) -}}
{{- $mounts = append $mounts (dict "name" "gateway-audit-log" "mountPath" (dir $auditLog)) -}}
{{- $volumes = append $volumes (dict "name" "gateway-audit-log" "emptyDir" (dict)) -}}
{{- end -}}
{{- if or (hasKey $volume "emptyDir") (hasKey $volume "ephemeral") -}}
{{- $warnings = append $warnings (printf "a gateway's audit log, the file %s, is deleted with its pod.\nTo keep it, mount a shared claim there with gateways.volumes and gateways.volumeMounts." $auditLog) -}}
{{- else if not (contains "$(POD_NAME)" (printf "%s%s" $auditLog (get $auditMount "subPathExpr"))) -}}
{{- /* Other pods see this directory too, and only one process may write a file. */ -}}
{{- $auditLog = printf "%s/$(POD_NAME)-%s" (dir $auditLog) (base $auditLog) -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "mounts" $mounts "volumes" $volumes "warnings" $warnings "auditLog" $auditLog) -}}
{{- end -}}

{{- /*
A pod with two volumes of one claim never starts: the kubelet mounts the claim once, and waits for the other volume for ever.
This keeps the first volume of each claim, and points all mounts at it. It takes and returns a dictionary with volumes and mounts.
backups is the claim that the pod already has as the volume "backups", or empty.
*/ -}}
{{- define "quorate.oncePerClaim" -}}
{{- $firsts := dict (default "" .backups) (dict "name" "backups" "persistentVolumeClaim" (dict)) -}}
{{- $changes := dict -}}
{{- $volumes := list -}}
{{- range deepCopy (default (list) .volumes) -}}
{{- $claim := dig "persistentVolumeClaim" "claimName" "" . -}}
{{- if and $claim (hasKey $firsts $claim) -}}
{{- $first := get $firsts $claim -}}
{{- $_ := set $changes .name (dict "name" $first.name) -}}
{{- /* If either volume is read-only, its mounts become so in its place. */ -}}
{{- range list $first . -}}
{{- if get .persistentVolumeClaim "readOnly" -}}
{{- $_ := set $changes .name (dict "name" $first.name "readOnly" true) -}}
{{- $_ := unset .persistentVolumeClaim "readOnly" -}}
{{- end -}}
{{- end -}}
{{- else -}}
{{- $_ := set $firsts $claim . -}}
{{- $volumes = append $volumes . -}}
{{- end -}}
{{- end -}}
{{- $mounts := list -}}
{{- range .mounts -}}
{{- $mounts = append $mounts (fromYaml (include "quorate.changed" (dict "own" (deepCopy .) "given" (index $changes .name)))) -}}
{{- end -}}
{{- toJson (dict "volumes" $volumes "mounts" $mounts) -}}
{{- end -}}

{{- /* The additions of a service in pods of its own: see quorate.serviceAdditions. */ -}}
{{- define "quorate.podAdditions" -}}
{{- $added := fromYaml (include "quorate.serviceAdditions" .) -}}
{{- $once := fromYaml (include "quorate.oncePerClaim" (set $added "backups" (get .own "claimName"))) -}}
{{- toJson (set (set $added "mounts" $once.mounts) "volumes" $once.volumes) -}}
{{- end -}}

{{- /* This file renders nothing. It refuses the values that need more of an explanation than the schema can give. */ -}}
{{- $name := include "messina.name" . -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
  {{- fail (printf "the name %q must begin with a letter, and have at most 40 letters, digits and hyphens; set fullnameOverride" $name) -}}
{{- end -}}

{{- if regexMatch ":[^/]*$" .Values.image.repository -}}
  {{- fail "image.repository ends in a tag or digest; move that to image.tag or image.digest" -}}
{{- end -}}

{{- $racks := dict -}}
{{- range .Values.racks -}}
  {{- if hasKey $racks .name -}}
    {{- fail (printf "racks has %q twice; give each rack its own name" .name) -}}
  {{- end -}}
  {{- $_ := set $racks .name . -}}
  {{- if gt (len (print $name "-" .name)) 52 -}}
    {{- fail (printf "the StatefulSet %s-%s could create no pods, because its name has more than 52 characters; shorten the rack's name" $name .name) -}}
  {{- end -}}
{{- end -}}
{{- if and (lt (include "messina.pods" . | splitList " " | len) 3) (not .Values.allowLowReplication) (not .Values.externalSeeds) -}}
  {{- fail "with fewer than three nodes, each restart is an outage; add replicas to racks, or set allowLowReplication" -}}
{{- end -}}

{{- $refused := dict -}}
{{- range concat (include "messina.fixedOptions" (list . (first .Values.racks)) | fromYaml | keys) (list "storage_port" "native_transport_port" "native_shard_aware_transport_port" "api_port" "prometheus_port" "prometheus_encryption_options" "endpoint_snitch" "auth_superuser_salted_password") -}}
  {{- $_ := set $refused . "the chart controls this option; see values.yaml for what you can change" -}}
{{- end -}}
{{- range list "data_file_directories" "commitlog_directory" -}}
  {{- $_ := set $refused . "files outside the pod's volume would be lost with the pod" -}}
{{- end -}}
{{- range list "replace_node_first_boot" "replace_address_first_boot" "replace_address" "initial_token" -}}
  {{- $_ := set $refused . "it is meant for one node, and all pods would get it" -}}
{{- end -}}
{{- $_ := set $refused "cluster_id" "use clusterId, which also suits an image of release 0.5" -}}
{{- $_ := set $refused "hold_upgrade" "use holdUpgrade, which also suits an image of release 0.5" -}}
{{- range $option, $_ := .Values.options -}}
  {{- with get $refused $option -}}
    {{- fail (printf "remove options.%s: %s" $option .) -}}
  {{- end -}}
{{- end -}}
{{- range concat (include "messina.freeOptions" . | fromJson | keys) (list "backend") -}}
  {{- $_ := set $refused . (printf "use options.%s" .) -}}
{{- end -}}
{{- range $variable := .Values.extraEnv -}}
  {{- with and (hasPrefix "MESSINA_" .name) (get $refused (trimPrefix "MESSINA_" .name | lower)) -}}
    {{- fail (printf "remove %s from extraEnv: %s" $variable.name .) -}}
  {{- end -}}
  {{- if has .name (list "POD_IP" "POD_NAME") -}}
    {{- fail (printf "remove %s from extraEnv: the chart sets it" .name) -}}
  {{- end -}}
{{- end -}}
{{- if eq (toString .Values.options.backend) "memory" -}}
  {{- fail "remove options.backend: the engine `memory` loses its data at each restart" -}}
{{- end -}}
{{- if contains "allowall" (toString .Values.options.authenticator | lower) -}}
  {{- fail "remove options.authenticator: without authentication, every pod on the network could administer the cluster" -}}
{{- end -}}
{{- range .Values.extraVolumeMounts -}}
  {{- if hasPrefix "/var/lib/messina/" (print (clean (toString .mountPath)) "/") -}}
    {{- fail (printf "extraVolumeMounts has %s, which would hide files of the pod's volume; mount it elsewhere" .mountPath) -}}
  {{- end -}}
{{- end -}}
{{- range $label, $_ := .Values.podLabels -}}
  {{- if or (hasKey (include "messina.nodeLabels" $ | fromYaml) $label) (eq $label "messina/rack") -}}
    {{- fail (printf "remove %s from podLabels: the chart selects its pods by it" $label) -}}
  {{- end -}}
{{- end -}}

{{- if not (or .Values.resources.limits.cpu .Values.options.smp) -}}
  {{- fail "without a CPU limit, a node runs a shard on every core of its machine; set resources.limits.cpu or options.smp" -}}
{{- end -}}
{{- if ge (int .Values.restart.minReadySeconds) (int .Values.restart.timeoutSeconds) -}}
  {{- fail "restart.minReadySeconds must be less than restart.timeoutSeconds" -}}
{{- end -}}
{{- if and .Values.externalSeeds (not (and .Values.clusterName .Values.tls.existingSecret .Values.superuser.existingSecret)) -}}
  {{- fail "externalSeeds needs that cluster's clusterName and superuser.existingSecret, and a tls.existingSecret with a certificate that the other nodes trust" -}}
{{- end -}}
{{- with .Values.tls.client -}}
  {{- if and (ne .certificates "none") (or (not .existingSecret) (eq .existingSecret (include "messina.tlsSecret" $))) -}}
    {{- fail "tls.client.certificates needs tls.client.existingSecret with another CA than the nodes', or clients could join the cluster" -}}
  {{- end -}}
  {{- if and (eq .certificates "required") (not .required) -}}
    {{- fail "clients without TLS would need no certificate; set tls.client.required" -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.monitoring.prometheusRule.enabled (not .Values.monitoring.podMonitor.enabled) -}}
  {{- fail "the alert rules select the job of the PodMonitor; set monitoring.podMonitor.enabled" -}}
{{- end -}}

{{- with $backup := .Values.backup -}}
  {{- if and (not .location) (or .keep .keepFor .pointInTime (ne .interval "1d")) -}}
    {{- fail "no backup would be taken; set backup.location" -}}
  {{- end -}}
  {{- /* The nodes would refuse these only when the schedule is set, after the last restart. */ -}}
  {{- $interval := include "messina.seconds" .interval | int64 -}}
  {{- range $name, $time := pick . "interval" "verifyInterval" -}}
    {{- $seconds := include "messina.seconds" $time | int64 -}}
    {{- if and (or (lt $seconds 60) (gt $seconds 31536000)) (or $seconds (eq $name "interval")) -}}
      {{- fail (printf "backup.%s must be between 60s and 365d" $name) -}}
    {{- end -}}
  {{- end -}}
  {{- with .keepFor -}}
    {{- $seconds := include "messina.seconds" . | int64 -}}
    {{- if or (lt $seconds $interval) (gt $seconds 315360000) -}}
      {{- fail "backup.keepFor must be between backup.interval and 3650d" -}}
    {{- end -}}
  {{- end -}}
  {{- if hasPrefix "/" .location -}}
    {{- if or .endpoint .region .virtualHosted -}}
      {{- fail "backup.endpoint, region and virtualHosted apply only to an s3:// location; remove them" -}}
    {{- end -}}
    {{- $mount := include "messina.backupMount" $ | fromJson -}}
    {{- $volume := dict -}}
    {{- range $.Values.extraVolumes -}}
      {{- if eq .name (get $mount "name") -}}
        {{- $volume = . -}}
      {{- end -}}
    {{- end -}}
    {{- if or (not $volume) $mount.readOnly (pick $volume "emptyDir" "ephemeral" "configMap" "secret" "projected" "downwardAPI") -}}
      {{- fail "backup.location must be on a writable volume that all pods share and that outlives them; add it to extraVolumes and extraVolumeMounts" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* If no pod gets a kept volume, the init Job creates an empty cluster behind the Service of the old one. */ -}}
{{- if and .Release.IsInstall .Values.initialize (not .Values.externalSeeds) -}}
  {{- $pods := include "messina.pods" . | splitList " " -}}
  {{- $claims := list -}}
  {{- $reused := false -}}
  {{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
    {{- $labels := .metadata.labels | default dict -}}
    {{- if and (hasKey $labels "messina/rack") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (not .metadata.deletionTimestamp) -}}
      {{- $claims = append $claims .metadata.name -}}
    {{- end -}}
    {{- $reused = or $reused (has (trimPrefix "data-" .metadata.name) $pods) -}}
  {{- end -}}
  {{- if and $claims (not $reused) -}}
    {{- fail (printf "no pod would use the volumes of this release's earlier installation, such as %s; install with its racks and fullnameOverride, or delete its claims to begin without its data" (first $claims)) -}}
  {{- end -}}
{{- end -}}

{{- /* These changes would otherwise fail only after nodes were decommissioned or stopped. */ -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $labels := .spec.selector.matchLabels | default dict -}}
  {{- if and (hasKey $labels "messina/rack") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
    {{- $was := dig "annotations" "messina/immutable-values" "{}" .metadata | fromJson -}}
    {{- $rack := get $racks (get $labels "messina/rack") -}}
    {{- $now := include "messina.immutableValues" (list $ ($rack | default dict)) | fromJson -}}
    {{- range $key, $value := ternary (pick $was "fullnameOverride" "clusterName" "datacenter") $was (empty $rack) -}}
      {{- if ne $value (get $now $key) -}}
        {{- fail (printf "%s cannot change from %q to %q; set it back, and see \"Values that cannot change\" in docs/operations/kubernetes.md" $key $value (get $now $key)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Options are arguments, and no ConfigMap, so that a pod keeps its options until the restart Job replaces it.
None of them may depend on the number of nodes, or scaling would restart the pods.
*/}}

{{/* The chart depends on these options. The template takes the root context and the rack. */}}
{{- define "messina.fixedOptions" -}}
{{- $rack := last . -}}
{{- with first . -}}
{{- $files := dict "certificate" "/etc/messina/tls/tls.crt" "keyfile" "/etc/messina/tls/tls.key" -}}
workdir: /var/lib/messina
cluster_name: {{ include "messina.literal" (include "messina.clusterName" .) }}
node_name: $(POD_NAME){{ include "messina.nodeSuffix" . }}
dc: {{ .Values.datacenter | quote }}
rack: {{ $rack.name | quote }}
seeds: {{ prepend .Values.externalSeeds (include "messina.seeds" .) | join "," | quote }}
wait_for_init: true
listen_address: $(POD_IP)
broadcast_address: $(POD_IP)
broadcast_rpc_address: $(POD_IP)
prometheus_address: $(POD_IP)
rpc_address: {{ .Values.bindAddress | default "$(POD_IP)" | quote }}
api_address: {{ .Values.bindAddress | default "$(POD_IP)" | quote }}
auth_superuser_name: {{ include "messina.literal" .Values.superuser.name }}
auth_superuser_password_file: /etc/messina/superuser/password
api_token_file: /etc/messina/api-token/token
server_encryption_options: {{ merge (dict "internode_encryption" "all" "truststore" "/etc/messina/tls/ca.crt") $files | toJson }}
api_encryption_options: {{ merge (dict "enabled" true) $files | toJson }}
{{- with .Values.tls.client }}
{{- $directory := ternary "tls" "client-tls" (empty .existingSecret) }}
client_encryption_options:
  enabled: true
  optional: {{ not .required }}
  certificate: /etc/messina/{{ $directory }}/tls.crt
  keyfile: /etc/messina/{{ $directory }}/tls.key
  {{- if ne .certificates "none" }}
  truststore: /etc/messina/{{ $directory }}/ca.crt
  require_client_auth: {{ eq .certificates "required" | ternary "true" "optional" }}
  {{- end }}
{{- end }}
{{- if .Values.backup.credentialsSecret }}
backup_credentials_file: /etc/messina/backup/credentials
{{- end }}
{{- end }}
{{- end -}}

{{/* It yields the user's options over the chart's defaults. */}}
{{- define "messina.freeOptions" -}}
{{- $options := dict "authenticator" "PasswordAuthenticator" "authorizer" "CassandraAuthorizer" -}}
{{- $_ := print .Release.Namespace "/" (include "messina.name" .) | set $options "deployment_name" -}}
{{- range $name, $value := .Values.options -}}
  {{- if not (kindIs "invalid" $value) -}}
    {{- $_ := set $options $name $value -}}
  {{- end -}}
{{- end -}}
{{- /* The whole volume is allowed, so that a move to another directory restarts no pod, and the former one stays readable. */ -}}
{{- with ternary (get (include "messina.backupMount" . | fromJson) "mountPath") .Values.backup.endpoint (hasPrefix "/" .Values.backup.location) -}}
  {{- $_ := list . (join "," $options.backup_allowed_locations) | compact | join "," | set $options "backup_allowed_locations" -}}
{{- end -}}
{{- toJson $options | replace "$" "$$" -}}
{{- end -}}

{{/* It takes the root context and the rack. A flag has a list of strings with commas, and any other structure as JSON. */}}
{{- define "messina.args" -}}
{{- range list (include "messina.fixedOptions" . | fromYaml) (include "messina.freeOptions" (first .) | fromJson) -}}
{{- range $name, $value := . }}
{{- if and (kindIs "slice" $value) (deepEqual (toJson $value) (toStrings $value | toJson)) }}
  {{- $value = join "," $value }}
{{- end }}
- {{ printf "--%s=%s" (replace "_" "-" $name) (kindIs "string" $value | ternary $value (toRawJson $value)) | toJson }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
It yields the entries of extraEnv that can be options, and those that an entry refers to. The others could disturb a Job's
script. It takes the root context, and the names of the Job's own variables.
*/}}
{{- define "messina.optionVariables" -}}
{{- $all := (first .).Values.extraEnv -}}
{{- range $variable := deepCopy $all -}}
{{- if and (or (regexMatch "^(MESSINA|CASSANDRA)_" .name) (contains (printf "$(%s)" .name) (toJson $all))) (not (has .name (last $))) }}
{{- /* The Job has no container of that name. */}}
{{- $_ := unset (dig "valueFrom" "resourceFieldRef" dict $variable) "containerName" }}
- {{ toJson $variable }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* It yields a text if the values name an options file, which is then likely to be on one of extraVolumes. */}}
{{- define "messina.hasOptionsFile" -}}
{{- if or .Values.options.options_file .Values.options.config -}}true{{- end -}}
{{- range .Values.extraEnv -}}
  {{- if has .name (list "MESSINA_OPTIONS_FILE" "MESSINA_CONFIG") -}}true{{- end -}}
{{- end -}}
{{- end -}}

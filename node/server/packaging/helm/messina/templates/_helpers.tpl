{{- define "messina.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-messina") (contains "messina" .Release.Name)) -}}
{{- end -}}

{{- define "messina.clusterName" -}}
{{ .Values.clusterName | default (print (include "messina.name" .) "." .Release.Namespace) }}
{{- end -}}

{{/* The suffix of a node's name tells this release's nodes from the other members of the cluster. */}}
{{- define "messina.nodeSuffix" -}}
.{{ include "messina.name" . }}.{{ .Release.Namespace }}.{{ .Values.datacenter }}
{{- end -}}

{{/* The labels have no version, because a new label would restart the pods. */}}
{{- define "messina.labels" -}}
app.kubernetes.io/name: messina
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "messina.nodeLabels" -}}
{{ include "messina.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* It takes the root context and the suffix of the object's name, and ends within the labels. */}}
{{- define "messina.metadata" -}}
name: {{ print (include "messina.name" (first .)) (last .) | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "messina.labels" (first .) | nindent 2 }}
{{- end -}}

{{- define "messina.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Without the final dot, a pod would first try its machine's search domains, where a wildcard can answer. */}}
{{- define "messina.seeds" -}}
{{ include "messina.name" . }}-nodes.{{ include "messina.domain" . | trimSuffix "." }}.
{{- end -}}

{{/* It yields the names of all pods, separated by spaces. */}}
{{- define "messina.pods" -}}
{{- $pods := list -}}
{{- range $rack := .Values.racks -}}
  {{- range until (int $rack.replicas) -}}
    {{- $pods = append $pods (printf "%s-%s-%d" (include "messina.name" $) $rack.name .) -}}
  {{- end -}}
{{- end -}}
{{- join " " $pods -}}
{{- end -}}

{{- define "messina.superuserSecret" -}}
{{ .Values.superuser.existingSecret | default (print (include "messina.name" .) "-superuser") }}
{{- end -}}

{{- define "messina.apiTokenSecret" -}}
{{ .Values.apiToken.existingSecret | default (print (include "messina.name" .) "-api-token") }}
{{- end -}}

{{- define "messina.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "messina.name" .) "-tls") }}
{{- end -}}

{{/* Kubernetes expands $(NAME) and $$ in arguments and variables. */}}
{{- define "messina.literal" -}}
{{ replace "$" "$$" . | toJson }}
{{- end -}}

{{/* A StatefulSet records these values, so that an upgrade can refuse to change them. It takes the root context and the rack. */}}
{{- define "messina.immutableValues" -}}
{{- $values := (first .).Values -}}
{{- $rack := last . -}}
{{- $storage := merge (dict) ($rack.storage | default dict) $values.storage -}}
{{- dict
  "fullnameOverride" (include "messina.name" (first .))
  "clusterName" (include "messina.clusterName" (first .))
  "datacenter" $values.datacenter
  "zone" ($rack.zone | default "")
  "storage.size" $storage.size
  "storage.className" ($storage.className | default "")
  | toJson -}}
{{- end -}}

{{/* It yields the entry of extraVolumeMounts that holds a directory in backup.location, as JSON. The innermost one counts. */}}
{{- define "messina.backupMount" -}}
{{- $found := dict -}}
{{- range .Values.extraVolumeMounts -}}
  {{- $path := clean (toString .mountPath) -}}
  {{- if and (hasPrefix (print $path "/") (print (clean $.Values.backup.location) "/")) (gt (len $path) (len (get $found "mountPath"))) -}}
    {{- $found = set (deepCopy .) "mountPath" $path -}}
  {{- end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/* It takes a time such as 12h, and yields its seconds. */}}
{{- define "messina.seconds" -}}
{{- mulf (regexFind "^[0-9]+" . | float64) (get (dict "s" 1 "m" 60 "h" 3600 "d" 86400) (regexFind ".$" .)) | minf 1e12 | int64 -}}
{{- end -}}

{{- $args := include "messina.args" (list . (first .Values.racks)) -}}
{{- $env := dict "NODE_MEMORY_LIMIT" (toJson .Values.resources.limits.memory | trimAll `"`) "BACKUP_LOCATION" (.Values.backup.location | replace "$" "$$") -}}
{{ include "messina.job" (dict "root" . "name" "resize" "hooks" "pre-upgrade,pre-rollback" "wave" -1 "args" $args "env" $env "checksOptions" true) }}

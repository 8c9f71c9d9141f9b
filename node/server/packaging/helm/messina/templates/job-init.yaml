{{- /*
A plain Job would run again in a rollback to the first revision. The hook does not deadlock with `--wait`, because Helm
does not wait for the pods of a StatefulSet with OnDelete.
*/ -}}
{{- $env := dict
  "INITIALIZE" (and .Values.initialize (empty .Values.externalSeeds) (empty .Values.clusterId))
  "SEEDS" (include "messina.seeds" .)
-}}
{{ include "messina.job" (dict "root" . "name" "init" "hooks" "post-install" "wave" 0 "args" (include "messina.backupArgs" .) "env" $env) }}

{{/* The pods of nodes and of Jobs share these fields. */}}
{{- define "messina.podSpec" -}}
automountServiceAccountToken: false
{{- /* A Service named messina would set MESSINA_* variables, which the node reads as options. */}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
  {{- /* Otherwise each start would visit all data files, and open the private ones to the group. */}}
  fsGroupChangePolicy: OnRootMismatch
  {{- range $key, $value := .Values.podSecurityContext }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
{{- range $key, $value := pick .Values "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "messina.container" -}}
{{- with .Values.image -}}
image: {{ print .repository (ternary ":" "@" (empty .digest)) (coalesce .digest .tag $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The chart's options of a node need these variables. */}}
{{- define "messina.nodeEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: POD_IP
  valueFrom:
    fieldRef: {fieldPath: status.podIP}
{{- /* Release 0.5 refuses these options as flags, but only warns of the variables. */}}
{{- with .Values.clusterId }}
- name: MESSINA_CLUSTER_ID
  value: {{ quote . }}
{{- end }}
{{- if .Values.holdUpgrade }}
- name: MESSINA_HOLD_UPGRADE
  value: "true"
{{- end }}
{{- end -}}

{{/* A certificate cannot name a pod's changing address, so nodetool verifies the CA alone. */}}
{{- define "messina.nodetoolEnv" -}}
- name: NODETOOL_SSL_CA
  value: /etc/messina/tls/ca.crt
- name: NODETOOL_SSL_VERIFY
  value: ca
- name: NODETOOL_TOKEN_FILE
  value: /etc/messina/api-token/token
{{- end -}}

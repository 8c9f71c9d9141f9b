{{/*
It takes root, name (also of the script), hooks, wave (for Argo CD), args and env. With checksOptions, the Job also gets
what a node reads its options from.
The script is part of the Job, because a ConfigMap would still have its former content before an upgrade.
*/}}
{{- define "messina.job" -}}
{{- $job := . -}}
{{- with .root -}}
{{- $script := .Files.Get (printf "scripts/%s.sh" $job.name) | replace `source "${BASH_SOURCE%/*}/common.sh"` (.Files.Get "scripts/common.sh") -}}
{{- $selector := list -}}
{{- range $label, $value := include "messina.nodeLabels" . | fromYaml -}}
  {{- $selector = append $selector (print $label "=" $value) -}}
{{- end -}}
{{- $env := dict
  "NAMESPACE" .Release.Namespace
  "SELECTOR" (join "," $selector)
  "KEPT_PODS" (include "messina.pods" .)
  "NODE_SUFFIX" (include "messina.nodeSuffix" .)
  "TIMEOUT_SECONDS" (int .Values.restart.timeoutSeconds)
  "SERVICE_ACCOUNT" "/etc/messina/service-account"
-}}
{{- $hasOptionsFile := and $job.checksOptions (include "messina.hasOptionsFile" .) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "messina.metadata" (list . (print "-" $job.name)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $job.hooks }}
    # The Job outlives Helm's timeout, and keeps its log.
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/sync-wave: {{ $job.wave | quote }}
spec:
  ttlSecondsAfterFinished: 604800
  backoffLimit: 2
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - {type: DisruptionTarget, status: "True"}
      - action: FailJob
        onExitCodes: {operator: In, values: [1]}
  template:
    metadata:
      labels:
        {{- include "messina.labels" . | nindent 8 }}
        app.kubernetes.io/component: job
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.jobs.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "messina.podSpec" . | nindent 6 }}
      serviceAccountName: {{ include "messina.name" . }}-jobs
      restartPolicy: Never
      # A replaced Job must not work beside its successor.
      terminationGracePeriodSeconds: 1
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: {{ $job.name }}
          {{- include "messina.container" . | nindent 10 }}
          command:
            - bash
            - -c
            - |
              {{- $script | replace "$" "$$" | trim | nindent 14 }}
            - {{ $job.name }}
          {{- with trim $job.args }}
          args:
            {{- nindent 12 . }}
          {{- end }}
          env:
            {{- include "messina.nodetoolEnv" . | nindent 12 }}
            {{- range list $env $job.env }}
            {{- range $name, $value := . }}
            - name: {{ $name }}
              value: {{ $value | quote }}
            {{- end }}
            {{- end }}
            {{- if $job.checksOptions }}
            {{- include "messina.nodeEnv" . | nindent 12 }}
            {{- with include "messina.optionVariables" (list . (keys $env $job.env)) | trim }}
            {{- nindent 12 . }}
            {{- end }}
            {{- end }}
          resources:
            {{- toYaml .Values.jobs.resources | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/messina/tls, readOnly: true}
            - {name: api-token, mountPath: /etc/messina/api-token, readOnly: true}
            - {name: service-account, mountPath: /etc/messina/service-account, readOnly: true}
            {{- with and $hasOptionsFile .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: tls
          secret:
            secretName: {{ include "messina.tlsSecret" . | quote }}
            items:
              - {key: ca.crt, path: ca.crt}
        - name: api-token
          secret:
            secretName: {{ include "messina.apiTokenSecret" . | quote }}
            defaultMode: 0440
        - name: service-account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- with and $hasOptionsFile .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end -}}
{{- end -}}

{{/* It yields the arguments of `messina backup schedule set`, or none without a location. */}}
{{- define "messina.backupArgs" -}}
{{- with .Values.backup -}}
{{- if .location -}}
- {{ include "messina.literal" .location }}
{{- range $name, $value := omit . "location" "credentialsSecret" }}
{{- if $value }}
- {{ print "--" (kebabcase $name) (kindIs "bool" $value | ternary "" (print "=" $value)) | include "messina.literal" }}
{{- end }}
{{- end }}
{{- end -}}
{{- end -}}
{{- end -}}

{{- $name := include "messina.name" . }}
{{- $secrets := dict "superuser" (include "messina.superuserSecret" .) "api-token" (include "messina.apiTokenSecret" .) "tls" (include "messina.tlsSecret" .) }}
{{- with .Values.tls.client.existingSecret }}{{ $_ := set $secrets "client-tls" . }}{{ end }}
{{- with .Values.backup.credentialsSecret }}{{ $_ := set $secrets "backup" . }}{{ end }}
{{- range $rack := .Values.racks }}
{{- $storage := merge (dict) (.storage | default dict) $.Values.storage }}
{{- $labels := set (include "messina.nodeLabels" $ | fromYaml) "messina/rack" .name }}
{{- $nodeSelector := merge (dict) (.nodeSelector | default dict) $.Values.nodeSelector }}
{{- with .zone }}{{ $_ := set $nodeSelector "topology.kubernetes.io/zone" . }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "messina.metadata" (list $ (print "-" .name)) | nindent 2 }}
    app.kubernetes.io/component: node
  annotations:
    messina/immutable-values: {{ include "messina.immutableValues" (list $ $rack) | toJson }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .replicas }}
  # A node cannot become ready without the others.
  podManagementPolicy: Parallel
  # Kubernetes would update all racks at once, and ask no node. The restart Job replaces the pods instead.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- toYaml $labels | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (dict) $labels $.Values.podLabels | toYaml | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "messina.podSpec" $ | nindent 6 }}
      serviceAccountName: {{ $name }}
      # A node stops within 20 s, and the reservation of `ok-to-stop` lasts for 60 s.
      terminationGracePeriodSeconds: 40
      {{- with $nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (omit $labels "messina/rack")) }}
          {{- if eq $.Values.podAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      containers:
        - name: messina
          {{- include "messina.container" $ | nindent 10 }}
          command: [messina]
          args:
            {{- include "messina.args" (list $ $rack) | trim | nindent 12 }}
          env:
            {{- include "messina.nodeEnv" $ | nindent 12 }}
            {{- include "messina.nodetoolEnv" $ | nindent 12 }}
            {{- with $.Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: internode, containerPort: 7000}
            - {name: cql, containerPort: 9042}
            - {name: cql-shard-aware, containerPort: 19042}
            - {name: api, containerPort: 10000}
            - {name: metrics, containerPort: 9180}
          # /live answers while a node waits, replays or streams, so a long start needs no startup probe.
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/messina}
            - {name: tmp, mountPath: /tmp}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/messina/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret:
            secretName: {{ $secret | quote }}
            {{- /* Root owns the files, and the node reads them through fsGroup. */}}
            defaultMode: 0440
        {{- end }}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # A claim inherits the instance label, by which Argo CD would delete it once its StatefulSet is gone.
        annotations:
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $storage.size }}
{{- end }}

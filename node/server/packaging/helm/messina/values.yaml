# docs/operations/kubernetes.md explains how to install, scale and upgrade the cluster.

# No image is published. Build node/server/packaging/Dockerfile, and push it to your registry.
image:
  repository: messina
  # The default is the chart's appVersion.
  tag: ""
  # A digest, sha256:..., overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# These three names cannot change after the installation. The first begins the name of each object, and defaults to
# RELEASE-messina, or to the release's name if that contains "messina".
fullnameOverride: ""
# The default is that name, a dot and the namespace.
clusterName: ""
datacenter: datacenter1

# Each rack is a StatefulSet. A rack can also have a zone, and a nodeSelector and storage, whose keys override the common ones.
# Fewer replicas, or a rack that is left out, decommission nodes.
racks:
  - name: rack1
    replicas: 3

# The installation creates a cluster if all nodes are empty. With Argo CD or `helm template`, set this to false afterwards.
initialize: true
# After the installation, set this to what `messina nodetool clusterid` prints. An empty pod then joins only that cluster,
# and nothing creates a new one.
clusterId: ""
# With addresses or DNS names here, the nodes join that cluster, and none is created.
externalSeeds: []
# This accepts fewer than three nodes, and the outage that each restart causes at a replication factor below 3.
allowLowReplication: false
# With true, the cluster does not finalize an upgrade to a new release of Messina, so that `helm rollback` can undo it.
# `messina nodetool upgrade finalize` finalizes it in spite of this, and so does a later upgrade with false.
holdUpgrade: false

# A node runs one shard for each CPU of its limit, and sizes its caches by the memory limit. Requests default to the limits.
resources:
  limits:
    cpu: 1
    memory: 2Gi

storage:
  size: 20Gi
  # The default is the cluster's default StorageClass.
  className: ""

# The chart generates each Secret that you do not name, and keeps it when you uninstall the release.
superuser:
  # The name and the password apply only when the cluster is created.
  name: admin
  # The Secret needs the key "password".
  existingSecret: ""
apiToken:
  # The Secret needs the key "token", with the output of `openssl rand -hex 32`.
  existingSecret: ""
tls:
  # The Secret needs the keys tls.crt, tls.key and ca.crt. Any holder of a certificate from that CA can join the cluster.
  existingSecret: ""
  client:
    # With false, the CQL ports accept connections with and without TLS.
    required: true
    # The CQL ports show this certificate instead. The Secret needs ca.crt only to verify client certificates.
    existingSecret: ""
    # This is none, optional or required.
    certificates: none

backup:
  # This is s3://BUCKET/PREFIX, or a directory of extraVolumeMounts that all pods share. While it is empty, the chart
  # leaves the cluster's schedule as it is.
  location: ""
  interval: 1d
  # A backup stays while the number or the age, such as 30d, keeps it. With neither, all backups stay.
  keep: 0
  keepFor: ""
  verifyInterval: 7d
  pointInTime: false
  endpoint: ""
  region: ""
  virtualHosted: false
  # The Secret needs the key "credentials", with lines such as AWS_ACCESS_KEY_ID=...
  credentialsSecret: ""

# These are the node's options, as in docs/reference/options.md. They show in the pod's arguments, so put secrets into
# files or variables.
options: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# CQL and REST listen here. Use "::" with IPv6, or "" for the pod's address alone, which `kubectl port-forward` cannot reach.
bindAddress: 0.0.0.0
clusterDomain: cluster.local

networkPolicy:
  # The policy admits only this release's pods to the REST port, and everybody to the other ports.
  # Policies add up, so leave it off if your own restrict those ports.
  enabled: false
  # These peers also reach the REST port. Each has a podSelector, a namespaceSelector or an ipBlock.
  restFrom: []

# With "required", two nodes never share a machine. With "preferred", they can.
podAntiAffinity: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
serviceAccount:
  annotations: {}
# Set these to null where the platform assigns the IDs, as OpenShift does.
podSecurityContext:
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999

restart:
  # A Job fails if it has waited so long for one pod. Moving the data of a decommission does not count.
  timeoutSeconds: 3600
  # A restarted pod must stay ready for so long before the next one stops.
  minReadySeconds: 10

jobs:
  podAnnotations: {}
  resources:
    requests:
      cpu: 50m
    limits:
      memory: 256Mi

# The first two need the Prometheus Operator, whose selectors must match the labels.
monitoring:
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

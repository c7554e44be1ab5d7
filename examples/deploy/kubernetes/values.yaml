# Number of nodes. With autoscaling, this is only the number with which the cluster starts. Without it, 0 stops all nodes.
replicas: 3

image:
  repository: halod
  tag: ''                       # if empty, the version of the chart
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Name of a Secret with HALOD_CLUSTER_SECRET, HALOD_API_KEY and HALOD_TOKEN_SECRET, each with one secret per line. If it is empty, the
# chart creates one with random values and keeps them through upgrades. `helm template` and Argo CD cannot do that, so they require it.
existingSecret: ''

# Options of `halod start`, by name, such as {history: 5000, origin: 'https://chat.example.com'}.
options: {}
extraArgs: []

# How long a leaving node may take to hand over its slots and move its clients. Kubernetes waits a little longer than that.
drainTimeoutSeconds: 60

# The pods start with their volumes, but without nodes, so that a backup can be restored.
maintenance: false

persistence:
  enabled: true                 # if false, a recreated pod is a new node and fetches its history from the others
  size: 1Gi                     # a minimum: new volumes get at least 2.75 × history-memory + 64Mi
  storageClass: ''

service:
  type: ClusterIP
  port: 7400
  annotations: {}

ingress:
  enabled: false
  className: nginx
  host: chat.example.com
  tlsSecret: halod-tls          # created by cert-manager if its annotation below is set
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 2m
    nginx.ingress.kubernetes.io/proxy-buffering: 'off'
    nginx.ingress.kubernetes.io/proxy-read-timeout: '75'
    nginx.ingress.kubernetes.io/proxy-next-upstream: error timeout http_503
    # cert-manager.io/cluster-issuer: letsencrypt

# Runs as many nodes as the cluster needs by its own estimate (`wanted` in /v1/cluster, `halod_nodes_wanted` in /metrics).
autoscaling:
  enabled: false
  min: 3
  max: 10                       # enough for 100,000 clients with the default target-clients
  # chart: a small pod of this chart sets the number. keda: a ScaledObject, for clusters that have KEDA.
  by: chart

# A PodMonitor, for clusters that have the Prometheus operator.
podMonitor:
  enabled: false

# Unless you set them here, the request and the limit for memory follow from the options: 1835Mi and 2Gi by default.
resources:
  requests: {cpu: 250m}
podSecurityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
nodeSelector: {}
tolerations: []

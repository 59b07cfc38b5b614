# The values of the coordinator's chart. The guide is docs/operators/containers.md.

image:
  # Required. There is no public image: build docker/Dockerfile, and push it to your own registry.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  # A digest (sha256:...) pins the image.
  digest: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with registry credentials.
  pullSecrets: []

# Required. The public host name, such as quorate.example.com. Passkeys are permanently bound to it.
host: ""
# Other names under which clients reach the coordinator, such as the Service's name.
extraHosts: []
# Required. The addresses or networks (CIDR) from which your ingress controller or load balancer connects to the pods.
# Only they may report the client's address. Otherwise all users would share one login lockout and one rate limit.
trustedProxies: []

# The existing Secret from which the entries of `secrets` are read by default. The chart creates no Secret.
secretName: quorate
# The secret settings. Each is mounted as a file. An entry may name its own Secret and key, as in
# DATABASE_URL: {name: postgres-app, key: uri}. The default key is the setting's name.
secrets:
  SECRET_KEY: {}
  RESPONSE_SIGNING_KEY: {}
  DATABASE_URL: {}
  REDIS_URL: {}

# All other settings of docs/reference/settings.md, as in API_RATE: 100. They become environment variables.
settings: {}

# An existing ConfigMap with CA certificates in PEM format. It is mounted as /etc/quorate-ca/ca.crt, and replaces the
# system's trust store. To use it for Postgres, add sslrootcert=/etc/quorate-ca/ca.crt to DATABASE_URL.
caBundle:
  configMap: ""
  key: ca.crt

web:
  # This is not used while autoscaling is enabled.
  replicas: 2
  # The number of web processes in each pod.
  processes: 1
  # Use "::" in an IPv6 cluster.
  listenAddress: 0.0.0.0
  port: 8000
  # How long a terminating pod keeps serving, so that load balancers can stop sending requests to it first.
  drainSeconds: 10
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 1Gi}
  autoscaling:
    enabled: false
    minReplicas: 2
    # Each process opens up to 16 connections to Postgres.
    maxReplicas: 6
    targetCPUUtilization: 70
  disruptionBudget:
    enabled: true
    maxUnavailable: 1

worker:
  replicas: 2
  # The queues that get their own Deployment, as in chains: {replicas: 2}. They are requests, chains and deliveries.
  queues: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 4
    targetCPUUtilization: 70
  disruptionBudget:
    enabled: true
    maxUnavailable: 1

beat:
  # One scheduler is enough, and a second is harmless.
  replicas: 1
  resources:
    requests: {cpu: 50m, memory: 192Mi}
    limits: {memory: 512Mi}

# The pod that backs the database up once a day. Copy its volume out of the cluster. Behind a pooler, add
# DIRECT_DATABASE_URL to `secrets`.
backup:
  enabled: true
  keepDays: 14
  size: 10Gi
  storageClassName: ""
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 1Gi}

# With true, the coordinator is stopped, and one idle pod has its settings. Use this to restore the database.
maintenance: false

# The Job that migrates the database before each installation and upgrade.
migration:
  enabled: true
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}

service:
  port: 80
  annotations: {}

# The Ingress routes every path except /readyz and /metrics.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # The Secret with the certificate for `host`. Leave it empty only if a load balancer terminates TLS.
  tlsSecretName: ""

# A NetworkPolicy that lets only the peers in `from` connect to the web pods, and nobody to the other pods.
networkPolicy:
  enabled: false
  from: []

# A ServiceMonitor for the Prometheus Operator. It needs METRICS_TOKEN in `secrets`.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# These apply to all pods. The ServiceAccount must exist, and its API token is never mounted.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
extraVolumes: []
extraVolumeMounts: []

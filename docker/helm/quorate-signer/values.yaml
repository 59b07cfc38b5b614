# The values of one signer node. The guide is docs/operators/containers.md.

image:
  # Required. Build docker/Dockerfile yourself. Whoever controls the image controls the node's shares.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  # A digest (sha256:...) pins the image.
  digest: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with registry credentials.
  pullSecrets: []

# Required. The coordinator's public URL, such as https://quorate.example.com.
coordinatorUrl: ""
# Who runs the node: api for a holder, or service for the coordinator's operator. It cannot change after enrolment.
kind: api

# Required. The name of an existing Secret with these keys:
#   key              32 random bytes in hex, which encrypt the node's store (unless you set keyCommand)
#   backup-password  the password of the backups (unless you disable them)
#   enrolment-code   the one-time code from the coordinator (only for the first start)
secretName: ""
# A command that prints the node's key, for example from a KMS. It must exist in the image or on an extra volume.
keyCommand: ""

# The text of policy.toml, as in --set-file policy=policy.toml. It replaces the node's file on every start. If it is
# empty, the file on the volume stays. A new node asks its holder before it approves anything.
policy: ""

# With true, the pod mounts the volumes, but neither enrols nor runs the node. Use this to restore a backup.
maintenance: false

# The volume with the node's store. Kubernetes does not let you change these values after the installation.
storage:
  size: 2Gi
  # The default is the cluster's default class.
  className: ""
  # Use ReadWriteOnce if your storage driver does not support ReadWriteOncePod. Two copies of a node must never run.
  accessMode: ReadWriteOncePod

# A container that writes an encrypted backup to a second volume when the shares have changed.
backups:
  # Kubernetes does not let you change these three values after the installation.
  enabled: true
  size: 2Gi
  className: ""
  intervalSeconds: 3600
  # Where you copy that volume to, in your own words. Only then do its backups count as saved.
  place: ""
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 1Gi}

# A container with the node's own web page. It listens on the pod's loopback interface, for `kubectl port-forward`.
page:
  enabled: false
  port: 47113
  resources:
    requests: {cpu: 10m, memory: 128Mi}
    limits: {memory: 1Gi}

# The resources of the node's own container.
resources:
  requests: {cpu: 500m, memory: 256Mi}
  limits: {memory: 1Gi}

# Environment variables, such as HTTPS_PROXY, and an existing Secret whose keys become environment variables.
# A URL with a password belongs in that Secret.
env: {}
envFromSecret: ""

# An existing ConfigMap with CA certificates in PEM format. It replaces the system's trust store.
caBundle:
  configMap: ""
  key: ca.crt

# A NetworkPolicy that denies all inbound connections. A node needs none.
networkPolicy:
  enabled: true

# The ServiceAccount must exist, and its API token is never mounted.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
extraVolumes: []
extraVolumeMounts: []

image:
  # Required: no image is published yet. Build deploy/docker/Dockerfile, and push it to your registry.
  repository: ""
  # The default is the appVersion of the chart.
  tag: ""
  pullSecrets: []

# Required: the name of a Secret whose key `password` is the password of the default user. It is mounted as a file.
passwordSecret: ""

tls:
  # The name of a Secret with the keys tls.crt, tls.key and ca.crt. With it, all ports use only TLS. Choose it at the installation.
  # The members of a group also use the certificate as clients, and trust every certificate of that authority, whatever its name.
  secret: ""
  # true asks clients of port 6379 for a certificate of that authority, beside the password.
  authClients: false

raft:
  # true runs a Raft group in place of one server. Each member needs a node of its own. Choose both values at the installation.
  enabled: false
  members: 3

# Lines of skein.conf. They end up in a ConfigMap, so they must have no password.
config: |
  maxmemory 256mb

# docs/guide/sizing.md says how much memory a maxmemory needs.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 1Gi}

storage:
  size: 8Gi
  className: ""

# The id of the server's user and group. With `auto` the platform picks them, as OpenShift does. It must then set an fsGroup, too.
userId: 1000

# The chart refuses an upgrade that weakens TLS or restarts a group that is not ready. Its message has the number that overrules it once.
confirmRevision: 0

# A stop waits for replicas or hands over, and without a journal it writes a snapshot. That must fit into this time.
terminationGracePeriodSeconds: 120
podAnnotations: {}
nodeSelector: {}
tolerations: []

image:
  # Required: no image is published yet. Build deploy/docker/Dockerfile, and push it to your registry.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullSecrets: []
  # Always, IfNotPresent or Never. By default Kubernetes chooses.
  pullPolicy: ""

# Required: the name of a Secret whose `password` key holds the default user's password. The Secret is mounted as a file.
passwordSecret: ""
# The name of a Secret whose `users.acl` key holds further users, each as a line `user NAME RULES…`.
usersSecret: ""

tls:
  # The name of a Secret with the keys tls.crt, tls.key and ca.crt. If set, all ports accept only TLS. Set it at installation.
  # Raft members also use the certificate as a client certificate, and trust any certificate from that CA, regardless of its name.
  secret: ""
  # If true, clients on port 6379 need a certificate from that CA in addition to the password.
  authClients: false

raft:
  # If true, runs a Raft group instead of a single server. Each member needs its own node. Both values are fixed at installation.
  enabled: false
  members: 3

# If true, strings such as JSON and HTML are stored compressed (docs/guide/compression.md).
# Before you set it back to false, make sure that the uncompressed data fits.
stringCompression: false

# Lines for skein.conf. They are stored in a ConfigMap, so they must not contain passwords.
config: ""

# maxmemory, workers and the shards of a new data set are derived from these, unless `config` sets them.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 1Gi}

# The volume of each server. docs/guide/deployment.md shows how to enlarge it.
storage:
  size: 8Gi
  className: ""

# The server's user and group ID. With `auto`, the platform assigns them, as OpenShift does, and must also set an fsGroup.
userId: 1000

# The chart rejects an upgrade that weakens TLS or restarts a group that is not ready. To override this once, set the number from the error message.
confirmRevision: 0

# A shutdown waits for replicas or transfers leadership, and writes a snapshot if AOF is disabled. It must finish within this period.
terminationGracePeriodSeconds: 120
podAnnotations: {}
podLabels: {}
# How the members of a Raft group are spread over zones: ScheduleAnyway, DoNotSchedule, or "" for not at all.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
# For the servers. The other pods take only its nodeAffinity. The members of a group always avoid each other's nodes.
affinity: {}
priorityClassName: ""
serviceAccountName: ""
# For the server's container, as in a pod's spec.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# A job that writes one backup for each day of the week to a volume of its own.
backup:
  enabled: false
  schedule: "0 3 * * *"
  # It must hold eight backups.
  size: 16Gi
  className: ""
  # For the job, and for the container in which you run `skein restore`. Replaying an archive needs as much memory as the server.
  resources:
    requests: {cpu: 500m, memory: 256Mi}

# An archiver that stores every write on a volume of its own, for restores to a point in time.
archive:
  enabled: false
  # How far back a restore must be possible, and the time between snapshots: a number with h or d.
  keep: 7d
  snapshotEvery: 1d
  # With these times it must hold nine snapshots and eight days of writes, and one more snapshot for each change of a Raft leader.
  size: 32Gi
  className: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# Only for `helm template --show-only templates/restore.yaml`, which renders the restore job.
restore:
  # The arguments of `skein restore`, such as [/backup/Mon.rdb] or [/archive, --before-flush].
  args: []
  # If true, also renders the claim of the first server, to restore onto a new volume.
  newVolume: false

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}
  # With tls.secret: a name in the certificate. Defaults to the name of the Service.
  serverName: ""

# stacked: each member has all services, and brings its broker.
# services: raft-nodes, gateways, fan-outs and backup agents are pods of their own. `members` then describes the raft-nodes.
# external: like services, but with whole members in place of raft-nodes.
topology: stacked

image:
  repository: quorate
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The account of all pods.
serviceAccount:
  # auto: only if there are annotations.
  create: auto
  # Default: the name of the StatefulSet if the chart creates the account, and else the namespace's default account.
  name: ""
  # Such as the role for S3: eks.amazonaws.com/role-arn
  annotations: {}

# More labels for all pods.
podLabels: {}
# Changes to the security contexts of all pods and containers. The chart's README has the defaults. An empty text removes a field.
podSecurityContext: {}
containerSecurityContext: {}

cluster:
  # Name of the cluster. It can't change later: ids are derived from it, and it is part of every subject.
  token: quorate
  # For example cluster.local, if certificates name it. Default: addresses end in .svc.
  domain: ""
  # Prefixes such as config/, whose changes are published as NATS messages, also with users on.
  eventPrefixes: []

members:
  # The initial members: 1, 3 or 5, or 2 or 4 with a witness. Don't change it with replicas. It may become 0 once the cluster has run.
  founders: 3
  # Members that run. They join and leave by themselves.
  replicas: 3
  # Lets members read the scale of their StatefulSet, so that they leave before their pods end. It needs the right to create a Role.
  # auto: true for a new release, and unchanged in an upgrade.
  readScale: auto
  # Flags of `quorate member` by their names: quota-backend-bytes: 4294967296
  # auto-compaction-mode is space, unless it or auto-compaction-retention is given. auto-heal is on.
  # Services in pods of their own get the settings that concern them, such as audit-log.
  settings: {}
  storage:
    # Three times the quota, plus 4Gi. Default: 30Gi for a new release, and unchanged in an upgrade.
    size: ""
    # Default: the storage class of the Kubernetes cluster.
    className: ""
    # A member's claim when replicas is lowered: Retain or Delete. With Delete, scaling to 0 deletes all data.
    whenScaled: Retain
  # A member sizes its caches and queues by its memory limit, and fills it, so it requests as much. 320Mi is the least.
  # If you change only the request or only the limit, the other one follows where the pod would be invalid.
  resources:
    requests:
      cpu: 250m
      memory: 1Gi
    limits:
      memory: 1Gi
  # Keeps two members off one node: required (always), preferred (if possible), none.
  antiAffinity: required
  # The label of nodes over which members are spread as well, if that is possible. Empty: none.
  spreadOver: topology.kubernetes.io/zone
  # Takes each member's site from the zone of its node. It needs Kubernetes 1.35: see the chart's README.
  siteFromZone: false
  # Time for a member to stop, which takes seconds. One that leaves the cluster may have to wait until another has restarted.
  terminationGracePeriodSeconds: 120
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  # More environment variables. OTEL_* reach all services. Use settings in place of QUORATE_* and ETCD_*.
  env: []
  volumes: []
  volumeMounts: []

# Lets 2 or 4 members go on after the loss of half of them. It must be outside the nodes or zones of the members.
witness:
  # s3://bucket/prefix?region=…&endpoint=…; networkPolicy.egress must allow it. Not used with a claim.
  address: ""
  # Or an existing claim that pods on several nodes can write to.
  claimName: ""
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and perhaps AWS_SESSION_TOKEN.
  credentialsSecret: ""

# Secrets with tls.crt, tls.key and ca.crt, as cert-manager makes them. The chart's README lists the names that certificates need.
tls:
  client:
    secretName: ""
    # Whether clients need a certificate that ca.crt has signed.
    clientAuth: true
  # Between the members' brokers. Both sides need a certificate.
  peer:
    secretName: ""
  # Allows a chart without one of these secrets, for trusted networks only.
  insecure: false

networkPolicy:
  enabled: true
  # Peers (as in a NetworkPolicy) that may use the client port, beside the pods of this namespace with the label quorate-client=true.
  clients: []
  # Peers that may use the chart's own brokers. Give those users first: brokers.usersSecret.
  brokerClients: []
  # Peers that may read metrics.
  monitoring: []
  # Peers at which members reach the API server for members.readScale, on port 443 or 6443. Empty: any address.
  apiServers: []
  # More egress rules for all pods, for example to the witness or a trace collector. One with the port of backups.target replaces the chart's.
  egress: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

service:
  type: ClusterIP
  annotations: {}

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
  # The label job of the members' metrics. etcd's alerts and dashboards select a job that contains "etcd". Default: the name of the Service.
  job: ""

# Quorate's alerts for this release. They need the ServiceMonitor.
prometheusRule:
  enabled: false
  # Default: those of the ServiceMonitor.
  labels: {}

# Backup agents: beside each member's broker (stacked), or pods of their own. One of them makes the backups.
backups:
  enabled: false
  # s3://bucket/prefix?region=…&endpoint=…; the NetworkPolicy allows its port. Not used with a claim.
  target: ""
  # Or an existing claim that pods on several nodes can write to.
  claimName: ""
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and perhaps AWS_SESSION_TOKEN.
  credentialsSecret: ""
  # A Secret whose key `key` holds the encryption key of the backups: 64 hexadecimal digits. Further lines hold former keys.
  # A new target in S3 needs it, or `unencrypted: true` in settings.
  encryptionSecret: ""
  # The id of a backup in the target or claim. A new cluster begins with it. It has no effect while any member has data.
  restore: ""
  # A time such as 2026-01-31T12:00:00Z. A new cluster may leave out the backups up to it. Otherwise it must begin with the newest one.
  ignoreUntil: ""
  # Flags of `backup-agent` by their names, such as continuous: true, or full-schedule: "0 3 * * *"
  settings: {}
  # More environment variables. The members get those for S3, its CA and its proxy too, with the prefix BACKUP_.
  env: []
  # Not for the stacked topology.
  replicas: 2
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
    limits:
      memory: 512Mi

# The rest is for the topologies services and external.
brokers:
  # Brokers that exist already, such as tls://nats.nats.svc:4222. The chart then runs none.
  urls: []
  # A Secret with the brokers' ca.crt. The chart's own brokers need tls.crt and tls.key in it, too.
  tlsSecret: ""
  # A Secret with tls.crt and tls.key, for brokers that demand certificates. The chart's own brokers then demand those of its ca.crt.
  clientCertSecret: ""
  # A Secret with what `quorate broker-config` writes. The chart's README has the command.
  usersSecret: ""
  # Or, for brokers that exist, a Secret for each service with its .creds file. A renewed Secret needs no restart.
  credentialsSecrets:
    members: ""
    gateways: ""
    fanouts: ""
    backups: ""
    # Optional, for the `quorate` commands that you run in a member's pod.
    admin: ""
  # The key of the file in each of these Secrets.
  credentialsKey: user.creds
  image: nats:2.15.1
  replicas: 3
  resources:
    requests:
      cpu: 100m
      memory: 64Mi
    limits:
      memory: 256Mi

gateways:
  replicas: 2
  # Flags of `kv-gateway` by their names. These four values add to what the pods get from `members`, and win over it.
  settings: {}
  env: []
  volumes: []
  volumeMounts: []
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi

fanouts:
  replicas: 2
  # Flags of `watch-fanout` by their names. These four values add to what the pods get from `members`, and win over it.
  settings: {}
  env: []
  volumes: []
  volumeMounts: []
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi

# Three brokers, five raft-nodes, two gateways, two watch-fanouts and a backup-agent: each kind is scaled by itself. One broker, two
# raft-nodes, one gateway and one fan-out may be lost at once.
#
#   docker compose -f external.yaml up --detach
#   etcdctl --endpoints 127.0.0.1:2379,127.0.0.1:22379 put greeting hello

x-service: &service
  image: ${QUORATE_IMAGE:-quorate:local}
  # See stacked.yaml.
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [brokers, quorate]
  depends_on: [b1, b2, b3]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: &logging
    options:
      max-size: 10m
      max-file: "5"

x-broker: &broker
  image: ${NATS_IMAGE:-quorate-nats:local}
  restart: unless-stopped
  user: "10001:10001"
  networks: [brokers]
  # Fewer garbage collections: large answers make much garbage at once.
  environment: { GOGC: "400" }
  # Lame duck mode: the broker tells its clients to move, and ends once they have.
  stop_signal: SIGUSR2
  stop_grace_period: 45s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: *logging
  # A directory, so that broker.conf can include accounts and permissions that stand beside it.
  volumes: ["${BROKER_CONFIG:-../nats}:/etc/nats:ro"]

x-environment: &environment
  QUORATE_CLUSTER: ${QUORATE_CLUSTER:-quorate}
  # The brokers have no users here, so keep their network private. With users, put the credentials into a second file and add it with -f.
  QUORATE_NATS_URL: nats://b1:4222,nats://b2:4222,nats://b3:4222
  # Empty: no traces. With observability.yaml: http://otel-collector:4318
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}

# Raft-nodes and fan-outs serve only health and metrics pages.
x-inner: &inner
  <<: *environment
  QUORATE_LISTEN_METRICS_URLS: http://0.0.0.0:2381
  QUORATE_HEALTH_URL: http://127.0.0.1:2381/readyz

x-founding: &founding
  <<: *inner
  # A node whose volume is lost or corrupt replaces itself, with a new id. Its command stays as it is.
  QUORATE_AUTO_HEAL: "true"
  # The oldest history is compacted before the store is full, unless you set another mode or a retention.
  QUORATE_DEFAULT_AUTO_COMPACTION_MODE: space
  QUORATE_INITIAL_CLUSTER: n1,n2,n3,n4,n5
  # May stay `new`: a member that lost its volume learns from the others that the cluster exists.
  QUORATE_INITIAL_CLUSTER_STATE: ${QUORATE_INITIAL_CLUSTER_STATE:-new}
  # The agent's target. Nodes that have all lost their volumes begin no empty cluster beside the backups there.
  QUORATE_BACKUP_TARGET: /agent/backups

services:
  b1:
    <<: *broker
    command:
      - --config=/etc/nats/broker.conf
      - --name=b1
      - --addr=0.0.0.0
      - --port=4222
      - --cluster=nats://0.0.0.0:6222
      - --routes=nats://b1:6222,nats://b2:6222,nats://b3:6222
    # Without users, whoever reaches a broker may do everything. So only this machine does.
    ports: ["127.0.0.1:${BROKER1_PORT:-4222}:4222"]

  b2:
    <<: *broker
    command:
      - --config=/etc/nats/broker.conf
      - --name=b2
      - --addr=0.0.0.0
      - --port=4222
      - --cluster=nats://0.0.0.0:6222
      - --routes=nats://b1:6222,nats://b2:6222,nats://b3:6222
    ports: ["127.0.0.1:${BROKER2_PORT:-24222}:4222"]

  b3:
    <<: *broker
    command:
      - --config=/etc/nats/broker.conf
      - --name=b3
      - --addr=0.0.0.0
      - --port=4222
      - --cluster=nats://0.0.0.0:6222
      - --routes=nats://b1:6222,nats://b2:6222,nats://b3:6222
    ports: ["127.0.0.1:${BROKER3_PORT:-34222}:4222"]

  n1:
    <<: *service
    command:
      - quorate
      - raft-node
      - --name=n1
      - --data-dir=/data/n1
      - --advertise-client-urls=http://gateway1:2379
    environment: *founding
    volumes: ["n1:/data", "backups1:/agent:ro"]

  n2:
    <<: *service
    command:
      - quorate
      - raft-node
      - --name=n2
      - --data-dir=/data/n2
      - --advertise-client-urls=http://gateway2:2379
    environment: *founding
    volumes: ["n2:/data", "backups1:/agent:ro"]

  n3:
    <<: *service
    command:
      - quorate
      - raft-node
      - --name=n3
      - --data-dir=/data/n3
    environment: *founding
    volumes: ["n3:/data", "backups1:/agent:ro"]

  n4:
    <<: *service
    command:
      - quorate
      - raft-node
      - --name=n4
      - --data-dir=/data/n4
    environment: *founding
    volumes: ["n4:/data", "backups1:/agent:ro"]

  n5:
    <<: *service
    command:
      - quorate
      - raft-node
      - --name=n5
      - --data-dir=/data/n5
    environment: *founding
    volumes: ["n5:/data", "backups1:/agent:ro"]

  fanout1:
    <<: *service
    command:
      - quorate
      - watch-fanout
      - --name=fanout1
    environment: *inner

  fanout2:
    <<: *service
    command:
      - quorate
      - watch-fanout
      - --name=fanout2
    environment: *inner

  gateway1:
    <<: *service
    command:
      - quorate
      - kv-gateway
      - --name=gateway1
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://gateway1:2379
      - --home-member=n1
    environment: *environment
    ports: ["${QUORATE_ADDRESS:-127.0.0.1}:${GATEWAY1_PORT:-2379}:2379"]

  gateway2:
    <<: *service
    command:
      - quorate
      - kv-gateway
      - --name=gateway2
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://gateway2:2379
      - --home-member=n2
    environment: *environment
    ports: ["${QUORATE_ADDRESS:-127.0.0.1}:${GATEWAY2_PORT:-22379}:2379"]

  # A volume on the same host is only for trying it out. In production, --target and QUORATE_BACKUP_TARGET above name a share, or S3 with --encryption-key-file.
  backups1:
    <<: *service
    command:
      - quorate
      - backup-agent
      - --name=backups1
      - --target=/data/backups
      - --scratch-directory=/data/scratch
    environment: *inner
    volumes: ["backups1:/data"]

networks:
  # Brokers and the services that talk through them.
  brokers:
  # Clients.
  quorate:

volumes:
  n1:
  n2:
  n3:
  n4:
  n5:
  backups1:

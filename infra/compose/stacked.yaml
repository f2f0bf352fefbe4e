# Three members on one network, each with a broker of its own, as with `quorate member` on three machines. One of them may be lost.
#
#   docker compose -f stacked.yaml up --detach
#   etcdctl --endpoints 127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379 put greeting hello
#   nats --server 127.0.0.1:4222 request -H Content-Type:application/json quorate.quorate.kv.put '{"key":"Zm9v","value":"YmFy"}'

x-member: &member
  image: ${QUORATE_IMAGE:-quorate:local}
  # Docker ignores exit codes, and only this policy starts members again with the machine. So a member that must not run again
  # (73, 74, 77, 78) is started once a minute, too: it changes nothing, and logs the reason each time.
  restart: unless-stopped
  # Running requests get 3 s. Then the leadership is transferred, the databases are closed, and the broker ends last.
  stop_grace_period: 30s
  # A member sizes its caches and queues by this limit. 320m is the least.
  mem_limit: ${QUORATE_MEMORY:-1g}
  networks: [quorate]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    options:
      max-size: 10m
      max-file: "5"

x-environment: &environment
  QUORATE_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380
  QUORATE_INITIAL_CLUSTER_TOKEN: ${QUORATE_CLUSTER:-quorate}
  QUORATE_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  # For applications on NATS. They may read and write keys, as clients at port 2379 may.
  QUORATE_LISTEN_NATS_URL: nats://0.0.0.0:4222
  # Without encryption and users: keep this network private.
  QUORATE_LISTEN_PEER_URLS: http://0.0.0.0:2380
  QUORATE_DATA_DIR: /data
  # A member whose volume is lost or corrupt replaces itself.
  QUORATE_AUTO_HEAL: "true"
  # The oldest history is compacted before the store is full, unless you set another mode or a retention.
  QUORATE_DEFAULT_AUTO_COMPACTION_MODE: space
  # Empty: no traces. With observability.yaml: http://otel-collector:4318
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}

services:
  m1:
    <<: *member
    command:
      - quorate
      - member
      - --name=m1
      - --advertise-client-urls=http://m1:2379
      - --initial-advertise-peer-urls=http://m1:2380
    environment: *environment
    ports:
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M1_PORT:-2379}:2379"
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M1_NATS_PORT:-4222}:4222"
    volumes: ["m1:/data"]

  m2:
    <<: *member
    command:
      - quorate
      - member
      - --name=m2
      - --advertise-client-urls=http://m2:2379
      - --initial-advertise-peer-urls=http://m2:2380
    environment: *environment
    ports:
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M2_PORT:-22379}:2379"
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M2_NATS_PORT:-24222}:4222"
    volumes: ["m2:/data"]

  m3:
    <<: *member
    command:
      - quorate
      - member
      - --name=m3
      - --advertise-client-urls=http://m3:2379
      - --initial-advertise-peer-urls=http://m3:2380
    environment: *environment
    ports:
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M3_PORT:-32379}:2379"
      - "${QUORATE_ADDRESS:-127.0.0.1}:${M3_NATS_PORT:-34222}:4222"
    volumes: ["m3:/data"]

networks:
  quorate:

volumes:
  m1:
  m2:
  m3:

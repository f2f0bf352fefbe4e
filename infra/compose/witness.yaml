# Two members and a witness. Either member may be lost. On two machines, the witness must be a share or a bucket on neither of them.
#
#   docker compose -f witness.yaml up --detach
#   docker compose -f witness.yaml kill m1
#   etcdctl --endpoints 127.0.0.1:22379 --command-timeout 10s put greeting hello

x-environment: &environment
  QUORATE_INITIAL_CLUSTER: m1=http://m1:2380,m2=http://m2:2380
  QUORATE_WITNESS: file:///witness

services:
  m1:
    extends: { file: stacked.yaml, service: m1 }
    environment: *environment
    volumes: ["witness:/witness"]

  m2:
    extends: { file: stacked.yaml, service: m2 }
    environment: *environment
    volumes: ["witness:/witness"]

networks:
  quorate:

volumes:
  m1:
  m2:
  witness:

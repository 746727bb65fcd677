# Three PostgreSQL servers under Patroni, and three etcd members in which Patroni stores the leader key. Each of the
# three datacenters has one of each. Build the images first: scenarios/images/build etcd patroni
#
# Replication is asynchronous here; compose-synchronous.yaml turns on Patroni's synchronous mode. Members address each
# other by their Compose service names, because Docker may assign a new IP address at each start. The data is stored in
# the container, so a killed server restarts with its data and rejoins with pg_rewind. Works with `docker-compose` 1.29
# and `docker compose`.
version: "2.4"

x-etcd: &etcd
  image: firedrill/etcd
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 2s
    timeout: 3s
    retries: 15
  environment: &environment
    ETCD_DATA_DIR: /var/lib/etcd/data
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: "etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380"
    ETCD_INITIAL_CLUSTER_TOKEN: firedrill
    ETCD_PRE_VOTE: "true"
    ETCDCTL_API: "3"

x-postgres: &postgres
  image: firedrill/patroni
  ports: ["${PUBLISH_ON:-127.0.0.1}::5432"]
  healthcheck:                  # healthy: a primary, or a replica that is streaming
    test: [CMD-SHELL, "curl --fail --silent localhost:8008/health && psql --quiet --tuples-only --command='select 1'"]
    interval: 2s
    timeout: 3s
    retries: 60

services:
  etcd1:
    <<: *etcd
    labels: {dc: dc1}
    environment:
      <<: *environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
  etcd2:
    <<: *etcd
    labels: {dc: dc2}
    environment:
      <<: *environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
  etcd3:
    <<: *etcd
    labels: {dc: dc3}
    environment:
      <<: *environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
  pg1:
    <<: *postgres
    command: [pg1, pg1, "etcd1:2379,etcd2:2379,etcd3:2379"]
    labels: {dc: dc1, firedrill.node: "true"}
  pg2:
    <<: *postgres
    command: [pg2, pg2, "etcd1:2379,etcd2:2379,etcd3:2379"]
    labels: {dc: dc2, firedrill.node: "true"}
  pg3:
    <<: *postgres
    command: [pg3, pg3, "etcd1:2379,etcd2:2379,etcd3:2379"]
    labels: {dc: dc3, firedrill.node: "true"}

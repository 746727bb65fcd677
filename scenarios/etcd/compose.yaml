# Five etcd members in three datacenters. Build the image first: scenarios/images/build etcd
#
# Members address each other by their Compose service names, because Docker may assign a new IP address at each start.
# The data is stored in the container, so a killed member restarts with its data. Works with `docker-compose` 1.29 and
# `docker compose`.
version: "2.4"

x-member: &member
  image: firedrill/etcd
  ports: ["${PUBLISH_ON:-127.0.0.1}::2379"]
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 2s
    timeout: 3s
    retries: 15
  environment: &environment
    ETCD_DATA_DIR: /var/lib/etcd/data
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: "n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380,n4=http://n4:2380,\
      n5=http://n5:2380"
    ETCD_INITIAL_CLUSTER_TOKEN: firedrill
    ETCD_PRE_VOTE: "true"       # a member that was isolated does not depose the leader when it reconnects
    ETCDCTL_API: "3"

services:
  n1:
    <<: *member
    labels: {dc: dc1, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n1
      ETCD_ADVERTISE_CLIENT_URLS: http://n1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n1:2380
  n2:
    <<: *member
    labels: {dc: dc1, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n2
      ETCD_ADVERTISE_CLIENT_URLS: http://n2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n2:2380
  n3:
    <<: *member
    labels: {dc: dc2, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n3
      ETCD_ADVERTISE_CLIENT_URLS: http://n3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n3:2380
  n4:
    <<: *member
    labels: {dc: dc2, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n4
      ETCD_ADVERTISE_CLIENT_URLS: http://n4:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n4:2380
  n5:
    <<: *member
    labels: {dc: dc3, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n5
      ETCD_ADVERTISE_CLIENT_URLS: http://n5:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n5:2380

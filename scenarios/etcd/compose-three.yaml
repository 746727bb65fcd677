# Three etcd members, one in each datacenter, for etcd-anywhere.yaml. compose.yaml explains the settings.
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
    ETCD_INITIAL_CLUSTER: "n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380"
    ETCD_INITIAL_CLUSTER_TOKEN: firedrill
    ETCD_PRE_VOTE: "true"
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
    labels: {dc: dc2, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n2
      ETCD_ADVERTISE_CLIENT_URLS: http://n2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n2:2380
  n3:
    <<: *member
    labels: {dc: dc3, firedrill.node: "true"}
    environment:
      <<: *environment
      ETCD_NAME: n3
      ETCD_ADVERTISE_CLIENT_URLS: http://n3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n3:2380

# Three RabbitMQ nodes in three datacenters. To drill them:
#   scenarios/images/build rabbitmq
#   firedrill new drill.yaml --from scenarios/exec/docker/compose-rabbitmq.yaml
version: "2.4"

x-node: &node
  image: firedrill/rabbitmq
  ports: ["${PUBLISH_ON:-127.0.0.1}::5672", "${PUBLISH_ON:-127.0.0.1}::15672"]
  environment:
    PEERS: rabbit1 rabbit2 rabbit3
    SETTINGS: cluster_partition_handling = pause_minority
    RABBITMQ_DEFAULT_USER: chat
    RABBITMQ_DEFAULT_PASS: only-for-drills
  stop_signal: SIGKILL

services:
  rabbit1: {<<: *node, hostname: rabbit1, labels: {dc: dc1}}
  rabbit2: {<<: *node, hostname: rabbit2, labels: {dc: dc2}}
  rabbit3: {<<: *node, hostname: rabbit3, labels: {dc: dc3}}

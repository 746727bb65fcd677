# Three Kafka nodes in three datacenters, each a broker and a KRaft controller, with min.insync.replicas=2.
# Build the image first: scenarios/images/build kafka
version: "2.4"

x-node: &node
  image: firedrill/kafka
  ports: ["${PUBLISH_ON:-127.0.0.1}::9092"]
  stop_signal: SIGKILL            # the last node otherwise waits for a controller

services:
  kafka1: {<<: *node, command: ["1"], labels: {dc: dc1}}
  kafka2: {<<: *node, command: ["2"], labels: {dc: dc2}}
  kafka3: {<<: *node, command: ["3"], labels: {dc: dc3}}

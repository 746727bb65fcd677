# yaml-language-server: $schema=../../scenario.schema.json
#
# The drill of kafka-acks-1.yaml with `acks=all`. The leader that is cut off acknowledges nothing, so it truncates no
# acknowledged message.
#
# Needs Docker, Python 3.15, and:
#   scenarios/images/build kafka
#   pip install --requirement scenarios/exec/requirements.txt
# Run from the folder that contains `scenarios`: firedrill run scenarios/exec/docker/kafka-acks-all.yaml
name: kafka-acks-all
description: Kafka with acks=all keeps all acknowledged messages when a partition's leader is cut off.
labels: {system: kafka}

requires: [python3]

target:
  docker: {compose: compose-kafka.yaml, zone_label: dc, ports: {client: 9092}, ready: {timeout: 3m}}

workload:
  client: {exec: {command: [python3, scenarios/exec/kafka_client.py, "all"]}}
  model: log
  rate: 30/s
  keys: 1                       # one partition, so that `leader` is the leader of all messages
  timeout: 2s

faults:
  - {at: 10s, for: 50s, inject: {partition: {isolate: leader}}}

checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 45s}

recover: 30s
blast_radius: {nodes: 1, zones: 1}

# yaml-language-server: $schema=../../scenario.schema.json
#
# THIS DRILL FAILS, as intended: it shows how Kafka loses data with `acks=1`. The partition's leader is cut off from the
# other brokers, and continues to acknowledge messages. The controller elects a new leader. After the heal, the old one
# truncates its log. Compare kafka-acks-all.yaml.
#
# Needs Docker, Python 3.15, and:
#   scenarios/images/build kafka
#   pip install --requirement scenarios/exec/requirements.txt
# Run from the folder that contains `scenarios`: firedrill run scenarios/exec/docker/kafka-acks-1.yaml
name: kafka-acks-1
description: Kafka with acks=1 loses acknowledged messages when a partition's leader is cut off.
labels: {system: kafka, expected: fail}

requires: [python3]

target:
  docker: {compose: compose-kafka.yaml, zone_label: dc, ports: {client: 9092}, ready: {timeout: 3m}}

workload:
  client: {exec: {command: [python3, scenarios/exec/kafka_client.py, "1"]}}
  model: log
  rate: 30/s
  keys: 1                       # one partition, so that `leader` is the leader of all messages
  timeout: 2s

faults:
  - {at: 10s, for: 50s, inject: {partition: {isolate: leader}}}

checks:
  - lost-writes: {wait: 5s}     # fails
  - recovery: {within: 45s}

recover: 30s
blast_radius: {nodes: 1, zones: 1}

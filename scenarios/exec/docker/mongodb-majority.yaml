# yaml-language-server: $schema=../../scenario.schema.json
#
# The drill of mongodb-w1.yaml with the write concern `w: majority`. The primary that is cut off acknowledges nothing, so
# its rollback loses no acknowledged write.
#
# Needs Docker, Python 3.15, and:
#   scenarios/images/build mongodb
#   pip install --requirement scenarios/exec/requirements.txt
# Run from the folder that contains `scenarios`: firedrill run scenarios/exec/docker/mongodb-majority.yaml
name: mongodb-majority
description: MongoDB with the write concern majority keeps all acknowledged writes when its primary is cut off.
labels: {system: mongodb}

requires: [python3]

target:
  docker: {compose: compose-mongodb.yaml, zone_label: dc, ports: {client: 27017}}

initialize:
  - run: [python3, scenarios/exec/mongodb_initiate.py, "{nodes.mongo1.client}"]

workload:
  client: {exec: {command: [python3, scenarios/exec/mongodb_client.py, "majority"]}}
  model: set
  rate: 25/s
  keys: 5
  timeout: 2s

faults:
  - {at: 5s, for: 35s, inject: {partition: {isolate: leader}}}

checks:
  - lost-writes: {wait: 5s}
  - convergence
  - recovery: {within: 30s}
  - redundancy: {within: 60s}

recover: 20s
blast_radius: {nodes: 1, zones: 1}

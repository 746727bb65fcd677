# yaml-language-server: $schema=../../scenario.schema.json
#
# THIS DRILL FAILS, as intended: it shows how MongoDB loses data with the write concern `w: 1`. The primary is cut off
# from the other members, and acknowledges writes until it steps down. The others elect a new primary. After the heal,
# the old one rolls these writes back. Compare mongodb-majority.yaml.
#
# Needs Docker, Python 3.15, and:
#   scenarios/images/build mongodb
#   pip install --requirement scenarios/exec/requirements.txt
# Run from the folder that contains `scenarios`: firedrill run scenarios/exec/docker/mongodb-w1.yaml
name: mongodb-w1
description: MongoDB with the write concern 1 loses acknowledged writes when its primary is cut off.
labels: {system: mongodb, expected: fail}

requires: [python3]

target:
  docker: {compose: compose-mongodb.yaml, zone_label: dc, ports: {client: 27017}}

initialize:
  - run: [python3, scenarios/exec/mongodb_initiate.py, "{nodes.mongo1.client}"]

workload:
  client: {exec: {command: [python3, scenarios/exec/mongodb_client.py, "1"]}}
  model: set
  rate: 25/s
  keys: 5
  timeout: 2s

faults:
  - {at: 5s, for: 35s, inject: {partition: {isolate: leader}}}

checks:
  - lost-writes: {wait: 5s}     # fails
  - convergence
  - recovery: {within: 30s}
  - redundancy: {within: 60s}

recover: 20s
blast_radius: {nodes: 1, zones: 1}

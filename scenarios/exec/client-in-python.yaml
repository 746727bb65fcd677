# yaml-language-server: $schema=../scenario.schema.json
# A client and a check written in Python, as an example for writing your own in any language. The drill pauses a
# randomly chosen node: this client does not report which node is the leader, so `nodes: leader` is not available.
#
# Needs python3. The paths of both commands are relative to the working directory, so run this from the folder that
# contains `scenarios`:
#
#   firedrill run scenarios/exec/client-in-python.yaml
name: client-in-python
description: A client and a check written in Python drill the embedded store while one of its nodes hangs.

requires: [python3]

target:
  local: {zones: {dc1: 1, dc2: 1, dc3: 1}}

workload:
  client: {exec: {command: [python3, scenarios/exec/client.py]}}
  model: register
  workers: 10
  rate: 50/s
  keys: 10

faults:
  - {at: 4s, for: 6s, inject: {pause: {nodes: one}}}

checks:
  - linearizable
  - lost-writes: {wait: 5s}
  - recovery: {within: 4s}
  - exec: {command: [python3, scenarios/exec/check.py]}

recover: 4s
blast_radius: {nodes: 1}

# yaml-language-server: $schema=../../scenario.schema.json
#
# One of two gRPC servers sends GOAWAY, finishes its calls and stops. Its client uses the other one.
#
# Needs Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask grpcio
#   firedrill run scenarios/applications/grpc/server-restarted.yaml
#
# If the server stops at once, the drill fails: --set target.local.env.DEFECT=abrupt-stop
name: server-restarted
description: The restart of a gRPC server costs no call.
labels: {system: grpc}

requires: [python3]

target:
  local:
    groups:
      api: {command: [python3, scenarios/applications/grpc/api.py, "{listen.client}", "{peers.users}"]}
      users: {count: 2, ports: [grpc], command: [python3, scenarios/applications/grpc/users.py, "{listen.grpc}"]}

dependencies:
  users: {group: users}

workload: {client: http, model: requests, rate: 30/s, timeout: 3s}

faults:
  - {at: 6s, for: 5s, inject: {restart: {nodes: users1}}}

checks:
  - availability: {at_least: 100%}
  - calls: {to: users, at_most: 3x}

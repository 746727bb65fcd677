# yaml-language-server: $schema=../../scenario.schema.json
#
# The Redis of a FastAPI application is killed. The API has no list, so firedrill reads each order by its id.
# `firedrill new --api http://ADDRESS/openapi.json` has written the workload.
#
# Needs Redis and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install fastapi uvicorn redis
#   firedrill run scenarios/applications/fastapi/database-killed.yaml
#
# Without its log, Redis loses the orders and gives their ids again: --set target.local.env.APPENDONLY=no
name: database-killed
description: No accepted order is lost in a crash of the database.
labels: {system: fastapi}

requires: [python3, redis-server]

target:
  local:
    env: {APPENDONLY: "yes"}
    groups:
      api: {command: [python3, scenarios/applications/fastapi/app.py, "{listen.client}", "{nodes.redis.redis}"]}
      redis:
        ports: [redis]
        # With its default `everysec`, Redis may answer before it writes to its log, while a sync is in progress.
        command: [sh, -c,
          'exec redis-server --dir "$0" --bind "$1" --port "$2" --appendonly "$APPENDONLY" --appendfsync always',
          "{data}", "{listen.redis.host}", "{listen.redis.port}"]

workload:
  rate: 20/s
  model: set
  keys: 1
  client:
    http:
      operations:
        insert:
          post: "/orders"
          json: {note: "{value}", quantity: 1}
          capture: {order: "$.id"}
        lookup: {get: "/orders/{order}", value: "$.note"}

faults:
  - {at: 5s, for: 2s, inject: {kill: {nodes: redis}}}

checks:
  - lost-writes
  - recovery: {within: 10s, from: heal}

# yaml-language-server: $schema=../../scenario.schema.json
#
# The Redis primary of a Flask application is killed. redis-py repeats each command until Sentinel has promoted the
# replica, so users wait, but get no error.
#
# Needs Redis with Sentinel, and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask redis
#   firedrill run scenarios/applications/flask/primary-killed.yaml
#
# Without retries, the drill fails: --set target.local.env.RETRIES=0
name: primary-killed
description: Users get no error during a failover.
labels: {system: flask}

requires: [python3, redis-server, redis-sentinel]

target:
  local:
    env: {RETRIES: "30"}
    groups:
      api: {command: [python3, scenarios/applications/flask/app.py, "{listen.client}", "{peers.sentinel}"]}
      redis:
        count: 2
        ports: [redis]
        command: [scenarios/applications/flask/redis, server, "{data}", "{listen.redis}", "{address.redis}",
                  "{nodes.redis1.redis}"]
      sentinel:
        count: 3
        ports: [sentinel]
        command: [scenarios/applications/flask/redis, sentinel, "{data}", "{listen.sentinel}", "{address.sentinel}",
                  "{nodes.redis1.redis}"]

workload:
  model: set
  rate: 5/s
  workers: 100
  keys: 5
  timeout: 15s
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*]"}

faults:
  # Sentinel looks for replicas every 10 s.
  - {at: 15s, for: 15s, inject: {kill: {nodes: redis1}}}

checks:
  - availability: {at_least: 99%}

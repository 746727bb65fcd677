# yaml-language-server: $schema=../../scenario.schema.json
#
# Redis runs the commands of a Flask application, but its answers do not arrive.
#
# Needs Redis with Sentinel, and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask redis
#   firedrill run scenarios/applications/flask/answers-lost.yaml
#
# If redis-py repeats its writes, notes are stored twice, and the drill fails: --set target.local.env.RETRIES=3
name: answers-lost
description: No note is lost or stored twice when answers of Redis are lost.
labels: {system: flask}

requires: [python3, redis-server, redis-sentinel]

target:
  local:
    env: {RETRIES: "0"}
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

dependencies:
  redis: {group: redis}

workload:
  model: set
  rate: 20/s
  keys: 5
  timeout: 5s
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*]"}

faults:
  - {at: 5s, for: 5s, inject: {dependency: {to: redis, from: api, lose: answer}}}

checks: [set, {lost-writes: {wait: 5s}}]

# yaml-language-server: $schema=../../scenario.schema.json
#
# What the drills in this folder share.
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

# yaml-language-server: $schema=../../scenario.schema.json
#
# What the drills in this folder share.
labels: {system: express}

requires: [nginx, node, psql]

target:
  local:
    groups:
      lb: {command: [scenarios/applications/express/nginx, "{data}", "{listen.client}", "{peers.api}"]}
      api:
        count: 2
        ports: [http]
        command: [node, scenarios/applications/express/server.cjs, "{listen.http}", "{peers.db}"]
      db: {ports: [sql], command: [scenarios/power-loss/postgres, "{data}", "{listen.sql}"], env: {FSYNC: "on"}}

initialize:
  - {run: [psql, "postgresql://postgres@{nodes.db.sql}", -c, "create table notes (list text, text text)"], retry: true}

workload:
  model: set
  rate: 40/s
  keys: 5
  timeout: 3s
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*].text"}

# yaml-language-server: $schema=../../scenario.schema.json
#
# nginx balances two Express servers. One finishes its requests and stops, and nginx uses the other one.
#
# Needs nginx, PostgreSQL and Node.js. Run it from the root of the repository:
#
#   npm install --prefix target/node express pg && export NODE_PATH=$PWD/target/node/node_modules
#   firedrill run scenarios/applications/express/server-restarted.yaml
#
# If the server stops at once, the drill fails: --set target.local.env.DEFECT=abrupt-stop
name: server-restarted
description: The restart of a server costs no request.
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

faults:
  - {at: 5s, for: 5s, inject: {restart: {nodes: api1}}}

checks:
  - lost-writes: {wait: 5s}
  - availability: {at_least: 100%}

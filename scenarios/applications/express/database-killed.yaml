# yaml-language-server: $schema=../../scenario.schema.json
#
# nginx balances two Express servers. Their PostgreSQL is killed and started again.
#
# Needs nginx, PostgreSQL and Node.js. Run it from the root of the repository:
#
#   npm install --prefix target/node express pg && export NODE_PATH=$PWD/target/node/node_modules
#   firedrill run scenarios/applications/express/database-killed.yaml
#
# Without a handler for errors of the pool, both servers crash, and the drill fails:
# --set target.local.env.DEFECT=no-pool-handler
name: database-killed
description: The servers outlive a crash of their database.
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
  - {at: 5s, for: 3s, inject: {kill: {nodes: db}}}

checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 10s, from: heal}

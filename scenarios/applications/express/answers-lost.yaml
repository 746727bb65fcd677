# yaml-language-server: $schema=../../scenario.schema.json
#
# PostgreSQL commits the writes of two Express servers, but its answers do not arrive.
#
# Needs nginx, PostgreSQL and Node.js. Run it from the root of the repository:
#
#   npm install --prefix target/node express pg && export NODE_PATH=$PWD/target/node/node_modules
#   firedrill run scenarios/applications/express/answers-lost.yaml
#
# If the servers repeat their writes, notes are stored twice, and the drill fails:
# --set target.local.env.DEFECT=repeated-writes
name: answers-lost
description: No note is lost or stored twice when answers of PostgreSQL are lost.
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

dependencies:
  db: {group: db}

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
  - {at: 5s, for: 5s, inject: {dependency: {to: db, from: api/all, lose: answer}}}

checks: [set, {lost-writes: {wait: 5s}}]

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
extends: base.yaml
name: database-killed
description: The servers outlive a crash of their database.

faults:
  - {at: 5s, for: 3s, inject: {kill: {nodes: db}}}

checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 10s, from: heal}

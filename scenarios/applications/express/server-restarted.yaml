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
extends: base.yaml
name: server-restarted
description: The restart of a server costs no request.

faults:
  - {at: 5s, for: 5s, inject: {restart: {nodes: api1}}}

checks:
  - lost-writes: {wait: 5s}
  - availability: {at_least: 100%}

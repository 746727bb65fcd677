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
extends: base.yaml
name: answers-lost
description: No note is lost or stored twice when answers of PostgreSQL are lost.

dependencies:
  db: {group: db}

faults:
  - {at: 5s, for: 5s, inject: {dependency: {to: db, from: api/all, lose: answer}}}

checks: [set, {lost-writes: {wait: 5s}}]

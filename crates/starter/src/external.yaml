# yaml-language-server: $schema=scenario.schema.json
#
# A firedrill scenario to start from: a database that firedrill does not run fails over. Fill in its address, and your
# own two commands.
#
#   firedrill try FILE      shows whether the client works, without a fault
#   firedrill run FILE      runs the drill, checks the results, and writes a report
name: my-first-drill
description: A failover of the database loses no write.

target:
  external:
    nodes: {db: "db.example:5432"}

workload:
  client: {postgres: {user: drill}}       # with a password: `password: {env: PGPASSWORD}`
  model: set
  rate: 20/s

faults:
  - at: 30s
    inject:
      switchover:
        steps:
          - {run: [start-failover], until: [writer-has-changed]}

checks:
  - lost-writes
  - recovery: {within: 1m}

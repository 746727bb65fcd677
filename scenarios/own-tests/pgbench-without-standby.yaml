# yaml-language-server: $schema=../scenario.schema.json
name: pgbench-without-standby
description: No transaction of pgbench takes over 3 s while the standby is down.

target: {docker: {compose: compose.yaml, profiles: [standby], services: [db, standby]}}
initialize:
  - {in: db, run: [pgbench, --initialize]}
tests:
  - name: pgbench
    in: db
    # pgbench only counts the slow transactions, so grep is the threshold.
    run: [sh, -c, "pgbench -T 12 -R 50 -L 3000 >result && cat result && grep -q 'latency limit: 0/' result"]
faults:
  - {at: 3s, for: 6s, inject: {kill: {nodes: standby}}}

# yaml-language-server: $schema=../scenario.schema.json
#
# Run it from the root of the repository. docs/own-tests.md explains it.
name: import-while-crashing
description: A pytest suite passes while its PostgreSQL is killed again and again.
requires: [pytest]

target: {docker: {compose: compose.yaml, ports: {client: {api: 8000}}}}
tests:
  - name: import
    run: [pytest, -q, --tb=line, -p, "no:cacheprovider", scenarios/own-tests]
    env: {API_URL: "http://{nodes.api.client}"}
faults:
  - {every: 4s..6s, for: 1s..2s, inject: {kill: {nodes: db}}}
checks:
  - invariant: {in: db, run: [pg_amcheck, --install-missing, --heapallindexed, postgres]}

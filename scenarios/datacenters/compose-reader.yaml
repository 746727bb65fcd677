# An API server in dc2 that reads from db1 in dc1, or else from its standby db2. TIMEOUTS has the settings of its driver.
version: "2.4"

x-db: &db
  image: firedrill/patroni
  init: true
  entrypoint: [ops, serve]
  environment: {PGDATA: /var/lib/postgresql/data}
  volumes: ["./ops:/usr/local/bin/ops:ro"]
  healthcheck: {test: [CMD, pg_isready], interval: 2s, retries: 30}
  stop_signal: SIGINT

services:
  api:
    image: firedrill/patroni      # for its Python and psycopg2
    init: true
    labels: {zone: dc2}
    entrypoint:
      - /reader.py
      - host=db1,db2 user=chat ${TIMEOUTS-connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1}
    volumes: ["./reader.py:/reader.py:ro"]
    dns_opt: ["timeout:1", "attempts:1"]
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]
  db1: {<<: *db, labels: {zone: dc1}}
  db2: {<<: *db, labels: {zone: dc2}, command: [db1]}

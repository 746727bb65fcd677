# The chat application in two datacenters. Each has an API server and a PostgreSQL server. db2 follows db1
# asynchronously, and nothing promotes it by itself. Build the image first: scenarios/images/build patroni
version: "2.4"

x-program: &program
  image: firedrill/patroni      # for its PostgreSQL, Python and HAProxy
  init: true
  volumes: ["../chat-api:/chat:ro", "./ops:/usr/local/bin/ops:ro"]
  dns_opt: ["timeout:1", "attempts:1"]

x-api: &api
  <<: *program
  entrypoint: [/chat/api.py, "0.0.0.0:8080", db1]
  environment: {DATABASE_FILE: /tmp/database}

x-db: &db
  <<: *program
  entrypoint: [ops, serve]
  environment: {PGDATA: /var/lib/postgresql/data}
  volumes: [/var/lib/postgresql, "./ops:/usr/local/bin/ops:ro"]
  ports: ["${PUBLISH_ON:-127.0.0.1}::5432"]
  stop_signal: SIGINT

services:
  lb:
    <<: *program
    labels: {zone: edge}
    entrypoint: [/chat/lb, "0.0.0.0:80", "api1:8080,api2:8080"]
    ports: ["${PUBLISH_ON:-127.0.0.1}::80"]
    healthcheck: {test: [CMD, curl, --fail, --silent, localhost/health], interval: 3s, retries: 30}
  api1: {<<: *api, labels: {zone: dc1}}
  api2: {<<: *api, labels: {zone: dc2}}
  db1: {<<: *db, labels: {zone: dc1}}
  db2: {<<: *db, labels: {zone: dc2}, command: [db1]}

# The chat API with one PostgreSQL server, and with the services that it calls. Build the image first:
# scenarios/images/build patroni
version: "2.4"

x-program: &program
  image: firedrill/patroni
  init: true
  volumes: ["..:/scenarios:ro"]

x-provider: &provider
  <<: *program
  entrypoint: [/scenarios/chat-api/provider.py, "0.0.0.0:8080"]
  expose: ["8080"]

services:
  api:
    <<: *program
    scale: 2
    entrypoint: [/scenarios/chat-api/api.py, "0.0.0.0:8080", db]
    environment:
      USERS: http://users:8080
      PUSH: http://push-gateway:8080
      SMS: https://sms.example.com
      DEFECT: ${DEFECT:-}
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]
  users: *provider
  push-gateway: *provider
  # Stands in for a host on the internet.
  sms:
    <<: *program
    entrypoint:
      - sh
      - -c
      - openssl req -x509 -newkey ed25519 -nodes -subj /CN=sms.example.com -keyout - >/tmp/sms.pem &&
        exec /scenarios/chat-api/provider.py 0.0.0.0:443 /tmp/sms.pem
    networks: {default: {aliases: [sms.example.com]}}
    expose: ["443"]
  db:
    <<: *program
    entrypoint:
      - sh
      - -c
      - initdb --username chat --no-sync /tmp/db &&
        echo 'host all all all trust' >/tmp/db/pg_hba.conf &&
        echo 'CREATE DATABASE chat' | postgres --single -D /tmp/db postgres && exec postgres -D /tmp/db -h '*' -k ''
    expose: ["5432"]

# One site of the chat application: an API server and a PostgreSQL server. Start it on the engine of each site, which
# needs the image firedrill/patroni and the mounted files at the same paths. `tests/lab/sites chat` does so in the lab.
#
#   PUBLISH_ON   this site's address, at which the other sites and the clients reach it
#   PRIMARY      the address of the primary's site; unset in that site
#
# PostgreSQL asks for no password here: publish it only in a private network.
version: "2.4"

x-program: &program
  image: firedrill/patroni      # for its PostgreSQL and Python
  init: true
  restart: unless-stopped
  dns_opt: ["timeout:1", "attempts:1"]

services:
  api:
    <<: *program
    entrypoint: [/chat/api.py, "0.0.0.0:8080", "${PRIMARY:-db}"]
    environment: {DATABASE_FILE: /tmp/database}
    volumes: ["../chat-api:/chat:ro", "../datacenters/ops:/usr/local/bin/ops:ro"]
    ports: ["${PUBLISH_ON:-127.0.0.1}:8080:8080"]
  db:
    <<: *program
    entrypoint: [ops, serve, "${PRIMARY:-}"]
    environment: {PGDATA: /var/lib/postgresql/data}
    volumes: [/var/lib/postgresql, "../datacenters/ops:/usr/local/bin/ops:ro"]
    ports: ["${PUBLISH_ON:-127.0.0.1}:5432:5432"]
    stop_signal: SIGINT

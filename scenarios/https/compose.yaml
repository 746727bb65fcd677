# A chat API and its push provider. Build the image first: scenarios/images/build patroni
version: "2.4"

x-program: &program
  image: firedrill/patroni
  init: true
  read_only: true
  volumes: ["..:/scenarios:ro"]

services:
  api:
    <<: *program
    entrypoint: [/scenarios/https/api.py, "0.0.0.0:8080", "https://push.example.com/v1/send"]
    environment:
      SSL_CERT_FILE: /scenarios/https/provider.pem
      DEFECT: ${DEFECT:-}
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]
  # Replaces a host on the internet.
  provider:
    <<: *program
    entrypoint: [/scenarios/chat-api/provider.py, "0.0.0.0:443", /scenarios/https/provider.pem]
    networks: {default: {aliases: [push.example.com]}}
    expose: ["443"]

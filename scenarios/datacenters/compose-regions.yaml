# Gives each datacenter a user service, without which its API server accepts no message.
version: "2.4"

x-users: &users
  image: firedrill/patroni
  init: true
  volumes: ["../chat-api:/chat:ro"]
  entrypoint: [/chat/provider.py, "0.0.0.0:8080"]

services:
  users1: {<<: *users, labels: {zone: dc1}}
  users2: {<<: *users, labels: {zone: dc2}}
  api1:
    environment: {DEFECT: endless-retries, USERS: "http://users1:8080"}
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]
  api2:
    environment: {DEFECT: endless-retries, USERS: "http://${USERS_OF_DC2:-users2}:8080"}
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]

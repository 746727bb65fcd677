# Three web servers, for the scenario next to this file. Replace it by the Compose file of your own system.
version: "3"

services:
  web:
    image: busybox:1.37
    command:
      - sh
      - -c
      - mkdir -p /www && echo good day >/www/index.html && exec httpd -f -p 8080 -h /www
    # Each server gets a free port of the engine's host. firedrill uses it if it cannot reach the containers' own
    # addresses, as with Docker Desktop. For an engine on another host, set PUBLISH_ON=0.0.0.0.
    ports: ["${PUBLISH_ON:-127.0.0.1}::8080"]
    deploy: {replicas: 3}

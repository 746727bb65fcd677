# One server for each scenario in this folder, with its data in a volume.
version: "2.4"

services:
  postgres:
    profiles: [postgres]
    image: firedrill/patroni
    ports: ["${PUBLISH_ON:-127.0.0.1}::5432"]
    entrypoint: [/postgres, /var/lib/postgresql, "0.0.0.0:5432"]
    environment: {FSYNC: "${FSYNC:-off}"}
    volumes: ["postgres:/var/lib/postgresql", "../postgres:/postgres:ro"]
  redis:
    profiles: [redis]
    image: firedrill/redis
    ports: ["${PUBLISH_ON:-127.0.0.1}::6379"]
    entrypoint: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, "${APPENDFSYNC:-everysec}"]
    volumes: ["/var/lib/redis"]

volumes: {postgres: {}}

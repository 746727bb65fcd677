# One server for each scenario in this folder, with its data in a volume.
version: "2.4"

services:
  postgres:
    profiles: [postgres]
    image: firedrill/patroni
    ports: ["${PUBLISH_ON:-127.0.0.1}::5432"]
    entrypoint: [/postgres, server, /var/lib/postgresql, "0.0.0.0:5432", /firedrill-backups]
    volumes: ["postgres:/var/lib/postgresql", "../postgres:/postgres:ro"]
  redis:
    profiles: [redis]
    image: firedrill/redis
    ports: ["${PUBLISH_ON:-127.0.0.1}::6379"]
    entrypoint: [redis-server, --protected-mode, "no", --repl-diskless-sync-delay, "0"]
    volumes: ["redis:/var/lib/redis"]
  etcd:
    profiles: [etcd]
    image: firedrill/etcd
    ports: ["${PUBLISH_ON:-127.0.0.1}::2379"]
    command: [--data-dir=data, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd:2379"]
    volumes: ["etcd:/var/lib/etcd"]

volumes: {postgres: {}, redis: {}, etcd: {}}

# An API that queues notes in Redis, and a worker that moves them into PostgreSQL.
# With DEFECT=no-persistence, Redis saves nothing, so a restart loses the queued notes.
x-app: &app
  image: firedrill/web
  volumes: [./app.py:/app/app.py:ro]
  environment:
    DATABASE_URL: postgresql://notes:demo-password@db:5432/notes
    REDIS_URL: redis://redis:6379/0
  depends_on:
    db: {condition: service_healthy}
    redis: {condition: service_healthy}

services:
  api:
    <<: *app
    command: [gunicorn, --bind, ":8000", --threads, "8", "app:api"]
    ports: ["127.0.0.1::8000"]
    healthcheck:
      test: [CMD, python3, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
      interval: 5s
      timeout: 3s
  worker:
    <<: *app
    command: [python3, app.py]
  redis:
    image: firedrill/redis
    environment: {DEFECT: "${DEFECT:-}"}
    entrypoint:
      - sh
      - -ec
      - |
        appendonly=yes
        if [ "$$DEFECT" = no-persistence ]; then appendonly=no; fi
        exec redis-server --protected-mode no --save "" --appendonly $$appendonly --appendfsync always
    volumes: [redis:/var/lib/redis]
    healthcheck:
      test: [CMD-SHELL, redis-cli ping | grep -q PONG]
      interval: 2s
  db:
    image: firedrill/patroni
    environment:
      POSTGRES_USER: notes
      POSTGRES_PASSWORD: demo-password
      POSTGRES_DB: notes
      PGDATA: /var/lib/postgresql/data
    entrypoint:
      - bash
      - -ec
      - |
        if [ ! -f "$$PGDATA/PG_VERSION" ]; then
          initdb --username "$$POSTGRES_USER" --pwfile <(echo "$$POSTGRES_PASSWORD") --auth scram-sha-256
          echo "host all all all scram-sha-256" >>"$$PGDATA/pg_hba.conf"
          echo "create database $$POSTGRES_DB" | postgres --single postgres
          echo "create table notes (id uuid primary key, room text not null, text text not null);
            create index on notes (room)" | postgres --single -j "$$POSTGRES_DB"
        fi
        exec postgres -c listen_addresses='*'
    # The fast shutdown, as in the official image. After SIGTERM, PostgreSQL waits for its clients to disconnect.
    stop_signal: SIGINT
    volumes: [db:/var/lib/postgresql]
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, notes]
      interval: 2s
      start_period: 30s

volumes:
  db:
  redis:

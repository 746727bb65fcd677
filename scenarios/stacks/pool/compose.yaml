# Express with a pool of connections to PostgreSQL, and no restart policy.
# With DEFECT=no-pool-handler, the process exits when the database closes an idle connection.
services:
  api:
    image: firedrill/web
    command: [node, server.cjs]
    volumes: [./server.cjs:/app/server.cjs:ro]
    environment:
      DATABASE_URL: postgresql://notes:demo-password@db:5432/notes
      DEFECT: ${DEFECT:-}
    ports: ["127.0.0.1::8000"]
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: [CMD, python3, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
      interval: 5s
      timeout: 3s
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
          echo "create table notes (id bigserial primary key, room text not null, text text not null);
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

# A small API on PostgreSQL, which has a standby. `scenarios/images/build patroni` builds the image.
services:
  db:
    image: firedrill/patroni
    entrypoint: [sh, -c]
    command:
      - |
        [ -d data ] || { initdb --no-sync --auth=trust data && printf 'host %s all all trust\n' all replication >>data/pg_hba.conf; }
        exec postgres -D data -c listen_addresses='*' -c synchronous_standby_names='${SYNCHRONOUS:-}'
    healthcheck: {test: [CMD, pg_isready], interval: 1s, start_period: 1m}
  standby:
    image: firedrill/patroni
    profiles: [standby]
    depends_on: {db: {condition: service_healthy}}
    entrypoint: [sh, -c, "[ -d data ] || pg_basebackup -h db -D data -R -c fast; exec postgres -D data"]
  api:
    image: firedrill/patroni
    depends_on: {db: {condition: service_healthy}}
    entrypoint: [python3, /api.py]
    volumes: ["./api.py:/api.py:ro"]
    environment: {RETRY_SECONDS: "${RETRY_SECONDS:-30}"}

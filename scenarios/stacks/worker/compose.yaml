# An API, Redis as its broker, and a Celery worker. With DEFECT=no-reconnect, the worker gives up on its broker.
x-app: &app
  image: firedrill/web
  volumes: [./app.py:/app/app.py:ro]
  environment: {DEFECT: "${DEFECT:-}"}
  depends_on: [redis]

services:
  api:
    <<: *app
    command: [gunicorn, --bind, ":8000", --threads, "8", "app:api"]
    ports: ["127.0.0.1::8000"]
  worker:
    <<: *app
    command: [celery, --app, "app:jobs", worker, --concurrency, "1", --without-mingle, --without-gossip]
  redis:
    image: firedrill/redis
    entrypoint: [redis-server, --protected-mode, "no", --appendonly, "yes"]

# An API that keeps its logins in Redis.
# With DEFECT=sessions-in-memory, it keeps them in its own memory, so a restart logs every user out.
services:
  api:
    image: firedrill/web
    command: [gunicorn, --bind, ":8000", --threads, "8", "app:api"]
    volumes: [./app.py:/app/app.py:ro]
    environment:
      REDIS_URL: redis://redis:6379/0
      DEFECT: ${DEFECT:-}
    ports: ["127.0.0.1::8000"]
    depends_on:
      redis: {condition: service_healthy}
    healthcheck:
      test: [CMD, python3, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
      interval: 5s
      timeout: 3s
  redis:
    image: firedrill/redis
    entrypoint: [redis-server, --protected-mode, "no", --appendonly, "yes"]
    volumes: [redis:/var/lib/redis]
    healthcheck:
      test: [CMD-SHELL, redis-cli ping | grep -q PONG]
      interval: 2s

volumes:
  redis:

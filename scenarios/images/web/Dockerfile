# nginx, Gunicorn with Flask, Celery, and Express with node-postgres, from Debian. Each service mounts its own code.
FROM debian:bookworm
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d \
    && apt-get update --quiet --quiet \
    && apt-get install --yes --quiet --quiet --no-install-recommends \
        celery gunicorn nginx-light node-express node-pg nodejs python3-flask python3-psycopg2 python3-redis \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb
ENV NODE_PATH=/usr/share/nodejs PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
WORKDIR /app

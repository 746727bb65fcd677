# A Redis primary and two replicas in three datacenters, each with its own Sentinel: the "basic setup with three boxes"
# of the Redis Sentinel documentation. Build the image first: scenarios/images/build redis
#
# Servers and Sentinels address each other by their Compose service names, because Docker may assign a new IP address
# at each start. The configuration that Sentinel rewrites is stored in the container, so a killed primary restarts with
# its last role and Sentinel then makes it a replica. Sentinels consider a server down after 2 s. The default of Redis
# is 30 s; setups that need fast failover use 2 s to 5 s. Works with `docker-compose` 1.29 and `docker compose`.
version: "2.4"

x-box: &box
  image: firedrill/redis
  ports: ["${PUBLISH_ON:-127.0.0.1}::6379", "${PUBLISH_ON:-127.0.0.1}::26379"]
  healthcheck:                  # healthy: its Sentinel sees the primary, both replicas and both other Sentinels
    test:
      - CMD-SHELL
      - redis-cli ping && redis-cli -p 26379 info sentinel | grep status=ok,.*slaves=2,sentinels=3
    interval: 2s
    timeout: 3s
    retries: 30

services:
  redis1:
    <<: *box
    command: [redis1, redis1]
    labels: {dc: dc1, firedrill.node: "true"}
  redis2:
    <<: *box
    command: [redis2, redis1]
    labels: {dc: dc2, firedrill.node: "true"}
  redis3:
    <<: *box
    command: [redis3, redis1]
    labels: {dc: dc3, firedrill.node: "true"}

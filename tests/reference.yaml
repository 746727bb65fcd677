# The reference drills: each scenario in `scenarios`, with its right verdicts. docs/development.md says how to run them.
#
#   place        local (default), root (local processes, as root), docker or kubernetes
#   images       those of scenarios/images that it needs
#   manifests    its objects in the cluster; NAME=FOLDER is a ConfigMap
#   wrapper      the program in `scenarios` that starts firedrill, with its first arguments
#   tested_in    it is a search, or needs a person or a cluster to itself, so this file runs it instead
#   drills       by name; the default is one, `healthy`, which runs the file as it is
#
# A drill may have `set`, `target` and `in_cluster`, which are those flags, and `env`. With `fails`, its system has a
# defect, and it must fail with one of these codes. Otherwise it must pass. A comment says what, other than firedrill's
# verdict, has confirmed the defect. Without one, the truth follows only from the system's documented behaviour.

# Applications. The same event without firedrill has confirmed both halves of each pair.

applications/bullmq/worker-killed:
  drills:
    healthy: {}
    early-ack: {set: [target.local.env.DEFECT=early-ack], fails: [lost-write]}
applications/django/server-killed:
  drills:
    healthy: {env: {DRILL_PASSWORD: correct-horse-battery}}
    saves-later: {env: {DRILL_PASSWORD: correct-horse-battery}, set: [target.local.env.SAVE=later], fails: [lost-write]}
applications/express/answers-lost:
  drills:                   # the rows of the table
    healthy: {}
    repeated-writes: {set: [target.local.env.DEFECT=repeated-writes], fails: [duplicate]}
applications/express/database-killed:
  drills:
    healthy: {}
    no-pool-handler: {set: [target.local.env.DEFECT=no-pool-handler], fails: [not-recovered]}
applications/express/server-restarted:
  drills:
    healthy: {}
    abrupt-stop: {set: [target.local.env.DEFECT=abrupt-stop], fails: [availability-too-low]}
applications/fastapi/database-killed:
  drills:
    healthy: {}
    no-log: {set: [target.local.env.APPENDONLY=no], fails: [lost-write]}
applications/flask/answers-lost:
  drills:                   # the lists in Redis
    healthy: {}
    repeated-writes: {set: [target.local.env.RETRIES=3], fails: [duplicate]}
applications/flask/primary-killed:
  drills:
    healthy: {}
    no-retries: {set: [target.local.env.RETRIES=0], fails: [availability-too-low]}
applications/flask/primary-paused:
  drills:
    healthy: {}
    repeated-writes: {set: [target.local.env.RETRIES=30], fails: [duplicate]}
applications/grpc/server-restarted:
  drills:
    healthy: {}
    abrupt-stop: {set: [target.local.env.DEFECT=abrupt-stop], fails: [availability-too-low]}

# Runbooks.

applications/ioredis/switchover:
  drills:
    healthy: {}
    stays: {set: [target.local.env.DEFECT=stays], fails: [not-recovered]}
chat-api/switchover:
  place: docker
  images: [etcd, patroni]
  manifests: [chat=chat-api, chat-api/kubernetes]
  drills: {healthy: {}, pods: {target: kubernetes}}
datacenters/dns:
  place: docker
  images: [patroni]
  wrapper: datacenters/own-names
  drills:
    healthy: {}
    long-ttl: {set: [workload.dns_cache=40s], fails: [recovery-too-slow, not-recovered]}
datacenters/regions:
  place: docker
  images: [patroni]
  drills:
    healthy: {}
    hidden-dependency: {env: {USERS_OF_DC2: users1}, fails: [availability-too-low]}
datacenters/silent-primary:
  place: docker
  images: [patroni]
  drills:
    healthy: {}
    cut: {set: &cut [faults.0.inject.datacenter-loss.how=cut]}
    no-timeouts: {env: {TIMEOUTS: ""}, fails: [not-recovered, recovery-too-slow]}
    cut-no-timeouts: {set: *cut, env: {TIMEOUTS: ""}, fails: [not-recovered, recovery-too-slow]}
external/postgres:
  wrapper: external/provider
  drills:
    healthy: {}
    lagging-standby: {env: {LAG: "3"}, fails: [lost-write]}
sites/clusters:
  place: root
  images: [patroni]
  wrapper: ../tests/lab/with-sites kubernetes kubernetes
  drills:
    healthy: {}
    needs-lost-cluster:
      set: ["faults.0.failover.0={run: [kubectl, --context=east, --namespace=chat, scale, --replicas=0, statefulset/db]}"]
      fails: [runbook-failed]
sites/engines:
  place: root
  images: [patroni]
  wrapper: ../tests/lab/with-sites docker docker
  drills:                   # the rows of both databases
    healthy: {}
    both-write:
      set: ["faults.0.inject={datacenter-partition: {zone: east}}", "faults.0.failover.0={wait: 1s}",
            "faults.0.failback.0={stop: [east-api, east-db], in: east-db, until: [ops, follow, 198.19.0.12]}"]
      fails: [data-loss-too-high]
applications/ioredis/partition:
  drills:
    healthy: {}
    both-write:
      set: ['faults.0.failover=[{run: [redis-cli, -u, "redis://{nodes.db2.redis}", replicaof, "no", one]}]']
      fails: [lost-write]
mosquitto/bridge:
  drills:
    healthy: {}
    clean-session: {set: [target.local.groups.west.command.5=cleansession true], fails: [missed-message]}
datacenters/failover:
  place: docker
  images: [patroni]
  drills:                   # a second client in tests/docker/runbooks.rs
    healthy: {}
    too-slow: {set: [faults.0.failover.0.wait=20s], fails: [recovery-too-slow]}
    api-forgotten: {set: ["faults.0.failover.3={wait: 1s}"], fails: [not-recovered]}
    no-fence:
      set:
        - "faults.0.failover.1={wait: 1s}"
        - "faults.0.failback=[{wait: 10s}, {in: api1, run: [ops, use, db2]}, {stop: db1}, {in: db1, run: [ops, follow, db2]}, {start: db1}]"
      fails: [hole-in-data, data-loss-too-high]
    dc1-over-dc2:
      set:
        - "faults.0.failback=[{start: db1}]"
        - "faults.1.inject.switchover.steps.1={wait: 1s}"
        - checks.1.data-loss.at_most=10m
      fails: [lost-in-failback]
applications/shop/payments-paused:
  drills:                   # the rows of both services
    healthy: {}
    new-key: {set: [target.local.env.DEFECT=new-key], fails: [invariant-violated]}

# The chat API and other small servers.

chat-api/chat-primary-lost:
  place: docker
  images: [etcd, patroni]
  manifests: [chat=chat-api, chat-api/kubernetes]
  drills:
    healthy: {}
    processes: {target: local}
    pods: {target: kubernetes}
    disk-hangs:             # Patroni keeps a primary whose commits hang
      target: kubernetes
      set: ["faults=[{at: 10s, for: 45s, inject: {disk-stall: {nodes: db/leader}}}]"]
      fails: [not-recovered]
chat-api/chat-zone-lost: {tested_in: tests/kubernetes/exclusive/zones.rs}
chat-api/dependencies:
  place: docker
  images: [patroni]
  drills:                   # tests/local/dependencies.rs compares lost and repeated calls with the provider's log
    healthy: {}
    endless-retries: {env: {DEFECT: endless-retries}, fails: [too-many-calls]}
    no-idempotency-key: {env: {DEFECT: no-idempotency-key}, fails: [duplicate-call]}
    no-retry: {env: {DEFECT: no-retry}, fails: [lost-call]}
    no-timeout: {env: {DEFECT: no-timeout}, fails: [latency-too-high]}
https/push-provider:
  place: docker
  images: [patroni]
  drills:                   # the provider's log has each push that it has delivered
    healthy: {}
    no-idempotency-key: {env: {DEFECT: no-idempotency-key}, fails: [duplicate-call]}
    no-wait: {env: {DEFECT: no-wait}, fails: [retried-too-early]}
chat-api/drills/api-hangs: {place: docker, tested_in: tests/docker/suite.rs}
chat-api/drills/api-killed: {place: docker, tested_in: tests/docker/suite.rs}
chat-api/drills/primary-killed: {place: docker, tested_in: tests/docker/suite.rs}
chat-api/drills/standby-killed: {place: docker, tested_in: tests/docker/suite.rs}
chat-api/new-format:
  place: docker
  images: [etcd, patroni]
  drills:                   # a second client in tests/docker/deploys.rs
    healthy: {set: [faults.0.inject.deploy.env.FORMAT=1]}
    new-format: {fails: [availability-too-low]}
http-users: {}
surge/retry-storm:
  drills:
    healthy: {set: [target.local.command.4=10]}
    unbounded-queue: {fails: [not-recovered, recovery-too-slow]}
kubernetes/web-autoscaled:
  place: kubernetes
  manifests: [kubernetes/manifests/web, kubernetes/manifests/web-autoscaler]
kubernetes/web-upgraded: {place: kubernetes, manifests: [kubernetes/manifests/web], drills: {healthy: {in_cluster: true}}}
explore/fallback: {tested_in: benches/explore.rs}

# Gateways and brokers.

chat/gateway-killed:
  drills:                   # subscribers of aiohttp in tests/accuracy/delivery
    healthy: {}
    no-stream: {set: [target.local.groups.gateway.command.4=pubsub], fails: [missed-message, lost-message]}
mosquitto/restart:
  drills:                   # subscribers of aiomqtt in tests/accuracy/delivery
    healthy: {}
    no-persistence:
      set: [target.local.command.3=persistence false, "faults.0.inject={kill: {nodes: broker}}"]
      fails: [missed-message, lost-message]
nats/leader-killed:
  drills:                   # subscribers of nats-py in tests/accuracy/delivery
    healthy: {}
    no-stream: {set: [workload.client=nats, faults.0.inject.kill.nodes=one], fails: [missed-message, lost-message]}
power-loss/nats:
  place: root
  drills:
    healthy: {set: [target.local.env.SYNC_INTERVAL=always]}
    rare-syncs: {fails: [missed-message, lost-message]}
ntfy/killed:
  drills:                   # ntfy's own client
    healthy: {}
    no-cache-file: {set: [target.local.command.3=--cache-file=], fails: [missed-message, lost-message]}
centrifugo/gateway-killed:
  drills:
    healthy: {}
    one-gateway: {set: [target.local.groups.gateway.count=1], fails: [not-recovered]}
centrifugo/node-killed:
  drills:
    healthy: {}
    no-recovery:
      set:
        - target.local.env.RECOVERY=false
        - workload.client.websocket.receive={}
        - 'workload.client.websocket.send.1.subscribe={channel: "room{key}"}'
      fails: [missed-message, lost-message]
centrifugo/node-killed-library:
  drills:
    healthy: {}
    no-recovery: {set: [target.local.env.RECOVERY=false], fails: [missed-message, lost-message]}
prosody/restart:
  drills:                   # Prosody's own log in tests/accuracy/delivery/direct.rs
    healthy: {}
    no-offline-storage: {set: [target.local.env.OFFLINE=off], fails: [lost-message]}
    every-device: {set: [checks.0.delivery.to=every-device], fails: [missed-message]}
socketio/connections-reset:
  drills:
    healthy: {}
    no-recovery:
      set:
        - target.local.command.3=plain
        - workload.client.websocket.receive={}
        - workload.client.websocket.replies.0.send=40
      fails: [missed-message, lost-message]

# Matrix Synapse.

matrix/logout: {}
matrix/primary-lost:
  drills:                   # the tables of both databases in tests/accuracy/matrix.rs
    healthy: {set: [target.local.groups.primary.command.3=synchronous]}
    asynchronous: {fails: [lost-write]}
matrix/pusher: {}
matrix/redaction: {}
matrix/sync-restart:
  drills:                   # other subscribers in tests/accuracy/delivery
    healthy: {}
    long-absence: {set: ["workload.reconnect={backoff: 30s, jitter: 0%}"], fails: [too-many-gaps]}

# Kafka and MongoDB. tests/docker/exec_clients.rs compares the losses with the servers' own records.

exec/docker/kafka-acks-1: {place: docker, images: [kafka], drills: {acks-1: {fails: [lost-write]}}}
exec/docker/kafka-acks-all: {place: docker, images: [kafka]}
exec/docker/mongodb-majority: {place: docker, images: [mongodb]}
exec/docker/mongodb-w1: {place: docker, images: [mongodb], drills: {w1: {fails: [lost-write]}}}

# MariaDB.

mariadb/servers-killed: {}
power-loss/mariadb:
  place: root
  drills:
    healthy: {set: [target.local.env.FLUSH_LOG=1]}
    rare-syncs: {fails: [lost-write]}

# PostgreSQL.

disaster-recovery/docker/postgres: {place: docker, images: [patroni]}
disaster-recovery/postgres-encryption:
  drills:
    healthy: {}
    no-tls: {set: [target.local.env.TLS=off], fails: [plaintext-found]}
disaster-recovery/postgres-failover:
  drills:
    healthy: {set: [target.local.env.STANDBY_ARCHIVES=on]}
    no-archive: {fails: [data-loss-too-high]}
disaster-recovery/postgres-restore:
  drills:
    healthy: {}
    rare-archiving: {set: [target.local.env.ARCHIVE_TIMEOUT=1h], fails: [data-loss-too-high]}
patroni/primary-killed-asynchronous: {place: docker, images: [etcd, patroni]}
patroni/primary-killed-synchronous: {place: docker, images: [etcd, patroni]}
patroni/primary-lost-with-its-tail:
  place: docker
  images: [etcd, patroni]
  drills:
    asynchronous: {fails: [lost-write]}
power-loss/docker/postgres:
  place: docker
  images: [patroni]
  drills:
    healthy: {env: {FSYNC: "on"}}
    no-syncs: {fails: [lost-write]}
power-loss/postgres:
  place: root
  drills:
    healthy: {set: [target.local.env.FSYNC=on]}
    no-syncs: {fails: [lost-write]}

# Redis.

deploy/redis:
  drills:                   # the log of Redis 7: "Can't handle RDB format version"
    healthy: {set: [faults.0.inject.deploy.rollback=false]}
    rollback: {fails: [rollback-failed]}
disaster-recovery/docker/redis: {place: docker, images: [redis]}
disaster-recovery/kubernetes/redis-copy:
  place: kubernetes
  images: [redis]
  manifests: [disaster-recovery/kubernetes/manifest]
disaster-recovery/redis-erasure:
  drills:
    healthy: {}
    no-replay: {set: ['faults.0.inject.disaster.restore.1.run=["true"]'], fails: [erased-data-found]}
disaster-recovery/redis-restore:
  drills:
    healthy: {}
    ignored-snapshot: {set: [target.local.command.10=yes], fails: [nothing-restored]}
disaster-recovery/redis-revocation:
  drills:
    local-users: {fails: [access-lost]}
explore/redis-sentinel: {tested_in: tests/accuracy/explore.rs}
power-loss/docker/redis:
  place: docker
  images: [redis]
  drills:
    healthy: {env: {APPENDFSYNC: always}}
    rare-syncs: {fails: [lost-write]}
power-loss/redis:
  place: root
  drills:                   # the append-only file in tests/local/disks/power.rs
    healthy: {set: [target.local.env.APPENDFSYNC=always]}
    rare-syncs: {fails: [lost-write]}
redis/primary-cut-off-loses-writes:
  place: docker
  images: [redis]
  drills:
    two-primaries: {fails: [lost-write]}
redis/primary-killed: {place: docker, images: [redis]}

# etcd.

deploy/etcd: {}
disaster-recovery/docker/etcd: &containers {place: docker, images: [etcd]}
disaster-recovery/etcd-restore: {}
etcd-anywhere:
  images: [etcd]
  manifests: [kubernetes/manifests/etcd]
  drills: {healthy: {}, containers: {target: docker}, pods: {target: kubernetes}}
etcd-five: {}
etcd-three: {}
etcd/clock-skew: *containers
etcd/disk-full: *containers
etcd/leader-datacenter-cut: *containers
etcd/leader-datacenter-loss: *containers
etcd/rolling-restart: *containers
etcd/slow-datacenter-link: *containers
explore/etcd: {tested_in: tests/accuracy/explore.rs}
kubernetes/dns-gone: &pods {place: kubernetes, manifests: [kubernetes/manifests/etcd]}
kubernetes/forgetful:
  place: kubernetes
  manifests: [kubernetes/manifests/forgetful]
  drills:
    no-volume: {fails: [member-not-restored]}
kubernetes/halves: *pods
kubernetes/leader-crashed: *pods
kubernetes/leader-disk-hangs: *pods
kubernetes/leader-pod-deleted: *pods
kubernetes/leader-zone-cut: *pods
kubernetes/machine-drained: *pods
kubernetes/out-of-memory:
  place: kubernetes
  images: [redis]
  manifests: [kubernetes/manifests/redis]
  drills:
    healthy: {}
    snapshots: {set: [target.kubernetes.statefulset=redis-snapshots], fails: [lost-write]}
kubernetes/random-quarter: *pods
kubernetes/rolling-restart: *pods
kubernetes/rollout: *pods
kubernetes/zone-lost-with-machines: *pods

# The demo store. tests/local/store/bugs.rs shows its bugs without a drill.

exec/client-in-python: {}
explore/store: {tested_in: tests/accuracy/explore.rs}
flapping-link:
  drills:
    healthy: {}
    strict-limits:          # about 2% of the calls would overdraw an account, and their refusal is not an error
      set: ["faults=[{at: 5s, for: 20s, inject: {kill: {nodes: follower}}}]",
            "checks=[bank, {recovery: {within: 3s}}, {availability: {at_least: 99%}}]"]
follower-paused: {}
game-day/game-day: {tested_in: tests/local/steering/page.rs}
kubernetes/store-leader-lost: {place: kubernetes, manifests: [kubernetes/manifests/store]}
leader-datacenter-loss: {}
leader-killed: {}
majorities-ring: {}
message-delivery:
  drills:
    healthy: {}
    resume-skips: {set: ["target.local.bugs=[resume-skips]"], fails: [missed-message]}
minority-partition:
  drills:
    healthy: {}
    stale-reads: {set: ["target.local.bugs=[stale-reads]"], fails: [stale-read, not-linearizable]}
monitoring/member-killed: {}
one-way-partition: {}
overlapping-faults: {}
power-loss/replicas:
  place: root
  drills:
    healthy: {set: ["target.local.bugs=[]"]}
    no-syncs: {fails: [lost-write]}
random-hour-in-small: {}
rolling-restart: {}
slow-link: {}

# The team's own programs, whose output confirms both halves of each pair.

own-tests/faults-on-request:
  drills:
    healthy: {}
    no-retries: {env: {RETRY_SECONDS: "0"}, fails: [test-failed]}
own-tests/import-while-crashing:
  place: docker
  images: [patroni]
  drills:
    healthy: {}
    no-retries: {env: {RETRY_SECONDS: "0"}, fails: [test-failed]}
own-tests/pgbench-without-standby:
  place: docker
  images: [patroni]
  drills:
    healthy: {}
    synchronous: {env: {SYNCHRONOUS: "*"}, fails: [test-failed]}

# Small stacks under the drills that `new` writes.

stacks/worker/first-drill:
  place: docker
  images: [redis, web]
  drills:                   # the worker's log has its exit
    healthy: {}
    no-reconnect: {env: {DEFECT: no-reconnect}, fails: [not-back-to-normal]}

# yaml-language-server: $schema=../scenario.schema.json
#
# Does a chat API lose messages that it has acknowledged, if its database's primary dies or is cut off? Replication is
# synchronous here, so it loses none. The same drill runs on three targets, from the root of the repository:
#
# - containers; needs Docker:
#     scenarios/images/build etcd patroni
#     firedrill run scenarios/chat-api/chat-primary-lost.yaml
# - local processes; needs Debian's packages curl, haproxy, postgresql, patroni, python3-etcd and etcd-server:
#     firedrill run scenarios/chat-api/chat-primary-lost.yaml --target local
# - pods; needs the objects of kubernetes.yaml, and the agent image where the cluster can pull it:
#     firedrill run scenarios/chat-api/chat-primary-lost.yaml --target kubernetes
name: chat-primary-lost
target:
  docker:
    compose: compose.yaml
    ports: {client: {lb: 80}}
    groups: {api: [api1, api2], db: [pg1, pg2, pg3]}
groups:
  db: {port: 5432, client: {postgres: {user: drill}}}
workload:
  model: set
  rate: 50/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
faults:
  - {at: 10s, for: 35s, inject: {kill: {nodes: db/leader}}}
  # Without etcd, the primary steps down. Patroni would keep one that only the API servers cannot reach.
  - {at: 65s, for: 35s, inject: {partition: {halves: [db/leader, etcd/all]}}}
checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 30s}
  - redundancy: {group: db, within: 60s}
recover: 20s

targets:
  - kubernetes:
      namespace: default
      groups: {api: {deployment: api}, db: {statefulset: pg}, etcd: {deployment: etcd}}
      service: lb
      agent_image: firedrill/agent:0.2.0
  - local:
      groups:
        lb:
          command: [scenarios/chat-api/lb, "{listen.client}", "{peers.api}"]
        api:
          count: 2
          ports: [http]
          command: [scenarios/chat-api/api.py, "{listen.http}", "{peers.db}"]
          ready: {timeout: 90s}
        db:
          nodes: {pg1: dc1, pg2: dc2, pg3: dc3}
          ports: [sql, rest]
          command: [scenarios/chat-api/pg, "{name}", "{data}", "{peers.etcd}",
                    "{listen.sql}", "{address.sql}", "{listen.rest}", "{address.rest}"]
          ready: {timeout: 90s}
        etcd:
          ports: [api, peer]
          command: [etcd, "--data-dir={data}", "--listen-peer-urls=http://{listen.peer}",
                    "--listen-client-urls=http://{listen.api}", "--advertise-client-urls=http://{address.api}"]

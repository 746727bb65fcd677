# yaml-language-server: $schema=../../scenario.schema.json
#
# What the drills in this folder share. They start their own copies of the chat application, and need Docker:
#
#   scenarios/images/build etcd patroni
#   firedrill run scenarios/chat-api/drills --jobs 2
#
# With --environment, they drill a system that already runs.
target:
  docker:
    compose: ../compose.yaml
    reuse: true
    ports: {client: {lb: 80}}
    groups: {api: [api1, api2], db: [pg1, pg2, pg3]}
groups:
  db: {port: 5432, client: {postgres: {user: drill}}}
workload:
  model: set
  rate: 20/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
checks:
  - lost-writes: {wait: 5s}

environments:
  # After `docker compose --project-name chat --file scenarios/chat-api/compose.yaml up --detach`.
  dev:
    target: {docker: {compose: null, project: chat}}
  # Needs the objects of ../kubernetes.yaml, and the agent's image where the cluster can pull it.
  staging:
    target:
      kubernetes:
        namespace: default
        groups: {api: {deployment: api}, db: {statefulset: pg}, etcd: {deployment: etcd}}
        service: lb
        agent_image: firedrill/agent:0.2.0

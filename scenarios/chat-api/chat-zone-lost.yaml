# yaml-language-server: $schema=../scenario.schema.json
#
# Does a chat application survive the loss of the zone that has its database's primary? Its proxy, its API and its
# database are in three namespaces. It does, because each of them has a pod in each zone. With all pods of the database
# in one zone, the drill fails.
#
# Needs a cluster with three zones that runs namespaces.yaml.
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/chat-api/chat-zone-lost.yaml --set target.kubernetes.agent_image=IMAGE
name: chat-zone-lost
target:
  kubernetes:
    namespace: chat-app
    groups:
      edge: {namespace: chat-ingress, daemonset: proxy}
      api: {deployment: api}
      db: {namespace: chat-data, selector: cluster-name=chat}
    service: chat-ingress/proxy
    agent_image: firedrill/agent:0.2.0
groups:
  db: {leader: {label: "role in (master, primary)"}}
workload:
  model: set
  rate: 20/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
faults:
  - {at: 10s, for: 80s, inject: {datacenter-loss: {zone: db/leader, how: dark}}}
checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 70s}   # a usual cluster sends requests to the lost pods for 50 s
recover: 15s

# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: it shows a configuration error that clients do not notice. The members keep their data
# in an emptyDir, so a member whose pod is deleted restarts without data and cannot rejoin the cluster. The other two
# still serve every client, but one more failure stops the system. The check `redundancy` reports this.
#
# Needs a cluster with three zones that runs these members:
#   kubectl apply -f scenarios/kubernetes/manifests/forgetful.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/forgetful.yaml --set target.kubernetes.agent_image=IMAGE
name: forgetful
description: A member that keeps its data in an emptyDir does not come back.
labels: {system: etcd}

target:
  kubernetes:
    namespace: default
    statefulset: forgetful
    ports: {client: 2379, peer: 2380}
    agent_image: firedrill/agent:0.2.0

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 5s, inject: {kill: {nodes: follower}}}

recover: 15s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - availability: {at_least: 95%}

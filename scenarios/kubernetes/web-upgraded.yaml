# yaml-language-server: $schema=../scenario.schema.json
#
# A stateless web service is upgraded, then one of its nodes is drained, then one of its pods is frozen.
#
# Needs a cluster that runs the service: kubectl apply -f scenarios/kubernetes/manifests/web.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run --in-cluster scenarios/kubernetes/web-upgraded.yaml --set target.kubernetes.agent_image=IMAGE
#
# The clients connect to the Service by its cluster DNS name, which resolves only inside the cluster. To run the drill
# from outside, set `url` to an address that you can reach.
name: web-upgraded
description: Nobody notices an upgrade or a drained machine; a pod that hangs is noticed, and got round.
labels: {system: web}

target:
  kubernetes:
    namespace: default
    deployment: web
    ports: {http: 8080}
    agent_image: firedrill/agent:0.2.0

workload:
  client: {http: {url: "http://web.default.svc/"}}
  model: requests
  rate: 100/s
  timeout: 1s

faults:
  - {at: 5s, for: 12s, inject: {rollout-restart: {}}}
  - {at: 22s, for: 12s, inject: {drain: {nodes: one}}}
  - {at: 50s, for: 12s, inject: {pause: {nodes: one}}}

recover: 8s

checks:
  - availability: {at_least: 95%}
  - recovery: {within: 10s}
  - latency: {p99: 300ms, when: recovered}

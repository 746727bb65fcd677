# yaml-language-server: $schema=../scenario.schema.json
#
# A web service gets forty times its usual traffic for three minutes.
#
# Needs a cluster with metrics-server that runs the service and its autoscaler:
#   kubectl apply -f scenarios/kubernetes/manifests/web.yaml -f scenarios/kubernetes/manifests/web-autoscaler.yaml
name: web-autoscaled
description: The autoscaler adds pods in time for a peak, and removes them afterwards.
labels: {system: web}

target:
  kubernetes:
    namespace: default
    deployment: web
    ports: {client: 8080}

workload:
  client: http
  model: requests
  timeout: 2s
  rate:
    - {hold: 3/s, for: 10s}
    - {ramp: 120/s, for: 10s}
    - {hold: 120/s, for: 150s}
    - {ramp: 3/s, for: 10s}

checks:
  - scaling: {group: web, at_least: 5, within: 150s, back_within: 5m}
  - availability: {at_least: 99%}

# yaml-language-server: $schema=../scenario.schema.json
#
# Does the monitoring notice a killed member, and does its supervisor start it again? Prometheus scrapes the members of
# the demo store, and Alertmanager sends its alert to firedrill.
#
# Needs Debian's packages prometheus and prometheus-alertmanager, and the ports 9190, 9193 and 9199 of 127.0.0.1. The
# paths of the commands are relative to the working directory, so run this from the folder that contains `scenarios`:
#
#   firedrill run scenarios/monitoring/member-killed.yaml
name: member-killed
description: A killed member causes an alert, and its supervisor starts it again.

requires: [firedrill, prometheus, prometheus-alertmanager]

setup: [{run: [scenarios/monitoring/servers, up]}]
teardown: [{run: [scenarios/monitoring/servers, down]}]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command:
      - scenarios/monitoring/member
      - run
      - "{name}"
      - "{listen.client}"
      - "{listen.peer}"
      - "{data}"
      - "{peers}"

workload: {client: store, model: register, rate: 100/s}

probes:
  - name: replicas
    prometheus: {url: "http://127.0.0.1:9190", query: max(firedrill_store_heard_members)}
  - name: error-ratio
    prometheus:
      url: "http://127.0.0.1:9190"
      query:
        sum(rate(firedrill_store_requests_total{result!~"ok|fail"}[5s]))
        / sum(rate(firedrill_store_requests_total[5s]))

steady_state: {probes: [{probe: replicas, at_least: 3}]}

faults:
  - at: 8s
    for: 20s
    inject:
      command:
        inject: [scenarios/monitoring/member, kill, "{name}"]
        prove: [scenarios/monitoring/member, is-down, "{name}"]
        heal: [scenarios/monitoring/member, await, "{name}"]
        nodes: leader

checks:
  - alert: {name: StoreMemberDown, prometheus: "http://127.0.0.1:9190", fires: 8s, resolves: 5s}
  - alert: {name: StoreMemberDown, receiver: "127.0.0.1:9199", delivered: 10s}
  - probe: {name: replicas, at_least: 3, within: 15s, from: injection}
  - probe: {name: error-ratio, at_most: 1%, when: recovered}
  - recovery: {within: 5s}
  - lost-writes: {at_most: 0}

blast_radius: {nodes: 1}

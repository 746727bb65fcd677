# yaml-language-server: $schema=../scenario.schema.json
#
# A first game day, on firedrill's embedded store. docs/game-day.md leads through it.
#
# Run: firedrill run scenarios/game-day/game-day.yaml --ui
name: game-day
description: The team watches a store lose its leader and a datacenter.

target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}
workload: {client: store, model: register, rate: 50/s, keys: 10, timeout: 1s}

faults:
  - after: confirm                # waits until the facilitator starts it
    timeout: 30m
    for: 20s
    inject: {kill: {nodes: leader}}
    expect: clients notice a gap of less than five seconds
  - after: confirm
    timeout: 30m
    for: 20s
    inject: {partition: {isolate: [n3, n4]}}
    expect: no acknowledged write is lost
on_demand:
  - {name: pause-follower, for: 1m, inject: {pause: {nodes: follower}}}
improvise: true                   # the page gets a form for further faults

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - recovery: {within: 5s}
  - availability: {at_least: 60%}
guards:
  - {abort_when: {availability: 10%, for: 30s}}
blast_radius: {nodes: 2}

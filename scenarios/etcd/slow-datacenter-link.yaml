# yaml-language-server: $schema=../scenario.schema.json
#
# The link between two datacenters gets slow and lossy: 100 ms of latency and 5% packet loss in each direction.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/slow-datacenter-link.yaml
extends: base.yaml
description: A slow and lossy link between two datacenters makes etcd slower, and nothing worse.

workload: {rate: 100/s, timeout: 2s}

faults:
  - at: 5s
    for: 15s
    inject: {latency: {between: [{zone: dc1}, {zone: dc2}], latency: 100ms, jitter: 10ms, direction: both}}
  - at: 5s
    for: 15s
    inject: {loss: {between: [{zone: dc1}, {zone: dc2}], loss: 5%, direction: both}}

checks:
  - recovery: {within: 10s, from: heal}
  - availability: {at_least: 90%}

recover: 15s

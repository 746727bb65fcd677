# yaml-language-server: $schema=scenario.schema.json
#
# A firedrill scenario to start from. It runs without changes, on the embedded demo store:
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill run FILE      runs the drill, checks the results, and writes a report
#   firedrill schema        prints the schema that the first line refers to, for your editor
name: my-first-drill
description: Killing the leader loses no acknowledged write.
labels: {tier: nightly}         # any labels; they appear in the reports

# The system under test. `local` runs processes on this machine, with a proxy for each link.
target:
  local:
    zones: {dc1: 2, dc2: 2, dc3: 1}     # five nodes, n1 to n5, in three datacenters
    # Without a command, the nodes run the embedded store. To test your own system:
    # command: [my-server, --name, "{name}", --listen, "{listen.client}", --peers, "{peers}"]

# The load that clients generate during the drill.
# If your users are the load, leave it out, and judge the system by `probes`.
workload:
  client: store                 # see `firedrill list clients`
  model: register               # see `firedrill list models`
  rate: 100/s                   # constant, even if the system is slow
  keys: 20
  timeout: 1s                   # after this time, the outcome of an operation is unknown

# The faults, and when to inject them. See `firedrill list faults`.
faults:
  - at: 5s                      # after the start of the load
    for: 6s                     # required; measured from the proven injection
    inject: {kill: {nodes: leader, silent: true}}   # like a machine that dies, it closes no connection

  # `nodes` is a name, [names], one, minority, majority, all, leader, follower, followers,
  # {zone: dc1}, {count: 2} or {percent: 40%}.
  #
  # Random faults. The same seed gives the same plan:
  # - every: 3s..8s             # pause before each fault
  #   from: 15s
  #   until: 45s
  #   for: 6s..8s
  #   choose:
  #     - partition: {halves: [minority, majority]}
  #     - latency: {nodes: one, latency: 100ms, jitter: 20ms}

# The requirements. See `firedrill list checks`. A drill without checks never passes.
checks:
  - linearizable                # clients see the data as if there were a single copy
  - lost-writes: {at_most: 0}   # all acknowledged writes exist at the end
  - recovery: {within: 5s}      # from the proven injection until the success rate is back to normal
  - availability: {at_least: 60%}

# Stop the drill and heal all faults if the system is down for too long.
guards:
  - {abort_when: {availability: 10%, for: 15s}}

# The maximum number of nodes and zones with faults at the same time. Larger plans are rejected.
blast_radius: {nodes: 1, zones: 1}

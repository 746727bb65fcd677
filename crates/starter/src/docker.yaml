# yaml-language-server: $schema=scenario.schema.json
#
# A firedrill scenario to start from: one of three web servers is killed. It runs without changes. firedrill starts the
# Compose file as a new project, and removes that project after the drill.
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill run FILE      runs the drill, checks the results, and writes a report
#   firedrill schema        prints the schema that the first line refers to, for your editor
name: my-first-drill
description: The loss of one server is not noticed.

# The system under test. To drill containers that are running, replace `compose` by `project: NAME`.
target:
  docker:
    compose: SYSTEM_FILE
    ports: {client: 8080}       # the port inside the containers to which the clients connect

# The load that clients generate during the drill: HTTP requests. See `firedrill list clients`.
# If your users are the load, leave it out, and judge the system by `probes`.
workload:
  client: http
  model: requests
  rate: 50/s                    # constant, even if the system is slow

# The faults, and when to inject them. See `firedrill list faults`.
faults:
  - at: 5s                      # after the start of the load
    for: 10s                    # required; measured from the proven injection
    inject: {kill: {nodes: one, silent: true}}   # like a machine that dies, it closes no connection

# The requirements. See `firedrill list checks`.
checks:
  - availability: {at_least: 95%}
  - recovery: {within: 8s}      # from the proven injection until the success rate is back to normal

# Stop the drill and heal all faults if the system is down for too long.
guards:
  - {abort_when: {availability: 10%, for: 15s}}

# The maximum number of nodes with faults at the same time. Larger plans are rejected.
blast_radius: {nodes: 1}

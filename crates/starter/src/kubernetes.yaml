# yaml-language-server: $schema=scenario.schema.json
#
# A firedrill scenario to start from: one of three web servers is killed. It drills running pods. To create them:
#
#   kubectl apply -f SYSTEM_FILE
#
# Then:
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill run FILE      runs the drill, checks the results, and writes a report
#   firedrill schema        prints the schema that the first line refers to, for your editor
name: my-first-drill
description: The loss of one server is not noticed.

# The system under test, in the cluster of KUBECONFIG.
target:
  kubernetes:
    namespace: default
    deployment: web             # or `statefulset`, `daemonset`, `selector`, `pods`
    ports: {client: 8080}       # the port of the pods to which the clients connect
    # Most faults need an agent. `firedrill image` builds its image.
    # agent_image: registry.example.com/firedrill/agent:0.2.0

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
    inject: {kill: {nodes: one}}   # to lose its machine, add `silent: true`, an agent, and about a minute

# The requirements. See `firedrill list checks`.
checks:
  - availability: {at_least: 95%}
  - recovery: {within: 8s}      # from the proven injection until the success rate is back to normal

# Stop the drill and heal all faults if the system is down for too long.
guards:
  - {abort_when: {availability: 10%, for: 15s}}

# The maximum number of nodes with faults at the same time. Larger plans are rejected.
blast_radius: {nodes: 1}

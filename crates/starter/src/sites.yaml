# yaml-language-server: $schema=scenario.schema.json
#
# A firedrill scenario to start from: two datacenters are cut apart. Fill in your own engines, projects and addresses.
#
#   firedrill nodes --scenario FILE    lists the nodes of all sites
#   firedrill run FILE                 runs the drill, checks the results, and writes a report
name: my-first-drill
description: The users of both datacenters are served during a partition.

target:
  sites:
    east:
      docker: {engine: "ssh://east.example", project: chat, ports: {client: {api: 8080}}}
      gateways: ["east.example:5432"]     # where the other site reaches this one
    west:
      docker: {engine: "ssh://west.example", project: chat, ports: {client: {api: 8080}}}
      gateways: ["west.example:5432"]

workload:
  client: http
  model: requests
  rate: 20/s
  regions: {east: [east, west], west: [west, east]}

faults:
  - {at: 10s, for: 30s, inject: {datacenter-partition: {zone: east}}}

checks:
  - availability: {at_least: 99%}

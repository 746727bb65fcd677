# Three MongoDB servers in three datacenters. The scenarios make them a replica set with mongodb_initiate.py.
# Build the image first: scenarios/images/build mongodb
version: "2.4"

x-member: &member
  image: firedrill/mongodb
  ports: ["${PUBLISH_ON:-127.0.0.1}::27017"]
  command: [--replSet, drill, --oplogSize, "100", --quiet]
  stop_signal: SIGKILL            # a member otherwise waits 15 s for its clients to leave

services:
  mongo1: {<<: *member, labels: {dc: dc1}}
  mongo2: {<<: *member, labels: {dc: dc2}}
  mongo3: {<<: *member, labels: {dc: dc3}}

# yaml-language-server: $schema=../scenario.schema.json
#
# A primary and its standby accept only TLS, also after the failover, and replicate through it. Add `data` or `backups`
# to `no-plaintext` to see it fail: PostgreSQL encrypts neither.
#
# Needs PostgreSQL (Debian: postgresql) and openssl. Run it from the root of the repository:
#   firedrill run scenarios/disaster-recovery/postgres-encryption.yaml
name: postgres-encryption
description: PostgreSQL sends nothing in clear text during a failover.
labels: {system: postgres}

requires: [psql, openssl]

target:
  local:
    nodes: {primary: dc1, standby: dc2}
    command: [scenarios/disaster-recovery/postgres, server, "{data}", "{listen.client}", "{backups}"]
    env: {ROLE: "{name}", PRIMARY: "{nodes.primary.client}", TLS: "on"}
    ports: [client]
    ready: {timeout: 1m}

workload: {client: postgres, model: set, rate: 50/s, keys: 5}

probes:
  - name: tls
    # These servers sign their own certificates. With a real authority, give its `ca` in place of `verify`.
    tls: {nodes: all, port: client, min_version: "1.2", valid_for: 14d, plaintext: refused, verify: none}

faults:
  - {at: 6s, for: 10s, inject: {kill: {nodes: primary}}}

checks:
  - probe: {name: tls}
  - no-plaintext: {in: [links, logs]}

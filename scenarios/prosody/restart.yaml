# yaml-language-server: $schema=../scenario.schema.json
#
# The XMPP server Prosody is restarted while users send each other direct messages. Two users are offline with both of
# their devices, and must get what waited for them. The client is the library slixmpp.
#
# Needs Prosody (Debian: prosody), and Python 3.15. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install slixmpp
#   firedrill run scenarios/prosody/restart.yaml
#
# Without offline storage, the drill fails: --set target.local.env.OFFLINE=off
# It also fails with `to: every-device`, because only the first device that returns gets the stored messages.
name: restart
description: Each direct message reaches its recipient, also one who is offline during a restart.
labels: {system: prosody}

requires: [python3, prosody]

target:
  local:
    nodes: {xmpp: dc1}
    ports: [client]
    env: {OFFLINE: "on"}
    command: [scenarios/prosody/prosody, "{listen.client.host}", "{listen.client.port}", "{data}"]

workload:
  model: messages
  conversations: direct
  rate: 20/s
  keys: 10              # recipients
  subscribers: 2        # devices of each
  timeout: 3s
  client:
    exec:
      command: [python3, scenarios/prosody/client.py]
      env: {PYTHONPATH: scenarios/exec}

faults:
  - {at: 6s, for: 2s, inject: {stop: {nodes: xmpp}}}

checks:
  - delivery: {to: any-device, within: 5s}
  - reconnect: {within: 10s, from: heal}

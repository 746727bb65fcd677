# yaml-language-server: $schema=../../scenario.schema.json
#
# The Redis primary of a Flask application hangs for longer than the client's timeout, but too briefly for a failover.
# Afterwards it runs the commands that it has received meanwhile.
#
# Needs Redis with Sentinel, and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask redis
#   firedrill run scenarios/applications/flask/primary-paused.yaml
#
# If redis-py repeats its writes, notes are stored twice, and the drill fails: --set target.local.env.RETRIES=30
extends: base.yaml
description: No note is lost or stored twice when Redis hangs.

faults:
  - {at: 5s, for: 1500ms, inject: {pause: {nodes: redis1}}}
  - {at: 10s, for: 1500ms, inject: {pause: {nodes: redis1}}}

checks: [set, {lost-writes: {wait: 5s}}]

# yaml-language-server: $schema=../../scenario.schema.json
#
# The Redis primary of a Flask application is killed. redis-py repeats each command until Sentinel has promoted the
# replica, so users wait, but get no error.
#
# Needs Redis with Sentinel, and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask redis
#   firedrill run scenarios/applications/flask/primary-killed.yaml
#
# Without retries, the drill fails: --set target.local.env.RETRIES=0
extends: base.yaml
name: primary-killed
description: Users get no error during a failover.

target: {local: {env: {RETRIES: "30"}}}
workload: {rate: 5/s, workers: 100, timeout: 15s}

faults:
  # Sentinel looks for replicas every 10 s.
  - {at: 15s, for: 15s, inject: {kill: {nodes: redis1}}}

checks:
  - availability: {at_least: 99%}

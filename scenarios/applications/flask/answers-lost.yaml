# yaml-language-server: $schema=../../scenario.schema.json
#
# Redis runs the commands of a Flask application, but its answers do not arrive.
#
# Needs Redis with Sentinel, and Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install flask redis
#   firedrill run scenarios/applications/flask/answers-lost.yaml
#
# If redis-py repeats its writes, notes are stored twice, and the drill fails: --set target.local.env.RETRIES=3
extends: base.yaml
name: answers-lost
description: No note is lost or stored twice when answers of Redis are lost.

dependencies:
  redis: {group: redis}

faults:
  - {at: 5s, for: 5s, inject: {dependency: {to: redis, from: api, lose: answer}}}

checks: [set, {lost-writes: {wait: 5s}}]

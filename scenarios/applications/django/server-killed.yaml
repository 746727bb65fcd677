# yaml-language-server: $schema=../../scenario.schema.json
#
# A Django application is killed while its users save notes. They log in with Django's standard form, as a browser does:
# they load it, send it with its CSRF token, and then send the new token of their cookie with each note.
#
# Needs Python. Run it from the root of the repository:
#
#   python3 -m venv target/venv && . target/venv/bin/activate && pip install django
#   DRILL_PASSWORD=$(openssl rand -hex 8) firedrill run scenarios/applications/django/server-killed.yaml
#
# If it saves notes in the background, the drill fails: --set target.local.env.SAVE=later
name: server-killed
description: No saved note is lost in a crash.
labels: {system: django}

requires: [python3]

target:
  local:
    nodes: {web: dc1}
    ports: [client]
    env: {SAVE: now, PASSWORD: {env: DRILL_PASSWORD}}
    command: [python3, scenarios/applications/django/app.py, "{listen.client}", "{data}"]

workload:
  model: set
  rate: 10/s
  keys: 3
  timeout: 3s
  client:
    http:
      login:
        - get: /accounts/login/
          capture: {csrf: {regex: 'name="csrfmiddlewaretoken" value="([^"]+)"'}}
        - post: /accounts/login/
          form: {username: drill, password: {env: DRILL_PASSWORD}, csrfmiddlewaretoken: "{csrf}"}
          status: 302       # a wrong password gets the form again, with status 200
          capture: {csrf: {cookie: csrftoken}}
      headers: {X-CSRFToken: "{csrf}"}
      operations:
        insert: {post: "/notes/{key}/", form: {text: "{value}"}}
        elements: {get: "/notes/{key}/", values: "$.notes[*]"}

faults:
  - {at: 8s, for: 2s, inject: {kill: {nodes: web}}}

checks:
  - lost-writes
  - recovery: {within: 10s, from: heal}

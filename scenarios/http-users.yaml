# yaml-language-server: $schema=scenario.schema.json
#
# Users of a web service log in, read and post messages. One of its three servers is killed (SIGKILL), and its sessions
# with it, so its users log in again at another one.
#
# Needs python3. Run: firedrill run scenarios/http-users.yaml
name: http-users
description: While a web server is down, its users continue at the others.

requires: [python3]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    ports: [client]
    command:
      - python3
      - -c
      - |
        import http.server, json, secrets, sys

        sessions, messages = set(), []

        class Service(http.server.BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def reply(self, status, text="", cookie=""):
                self.send_response(status)
                self.send_header("Content-Length", str(len(text)))
                if cookie:
                    self.send_header("Set-Cookie", cookie)
                self.end_headers()
                self.wfile.write(text.encode())

            def do_GET(self):
                if self.headers["Cookie"] not in sessions:
                    return self.reply(401)
                self.reply(200, json.dumps(dict(messages=messages[-10:])))

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.path == "/login":
                    sessions.add(cookie := "session=" + secrets.token_hex())
                    return self.reply(200, cookie=cookie)
                if self.headers["Cookie"] not in sessions:
                    return self.reply(401)
                messages.append(json.loads(body)["text"])
                self.reply(201)

            def log_message(self, *_):
                pass

        host, port = sys.argv[1].rsplit(":", 1)
        http.server.ThreadingHTTPServer.request_queue_size = 1000
        http.server.ThreadingHTTPServer((host, int(port)), Service).serve_forever()
      - "{listen.client}"

workload:
  client:
    http:
      login: {post: /login, form: {user: drill}}
      requests:
        - {get: /timeline, weight: 8, contains: '"messages"'}
        - {post: /messages, json: {text: "drill {id}"}, status: 201}
  model: requests
  rate: 100/s

faults:
  - {at: 5s, for: 7s, inject: {kill: {nodes: one}}}

checks:
  - recovery: {within: 5s}
  - availability: {at_least: 90%}
  - forced-logins: null         # this service keeps its sessions in memory

blast_radius: {nodes: 1}

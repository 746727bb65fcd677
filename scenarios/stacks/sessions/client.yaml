# The part of the workload that a user writes into the base of `firedrill new drills/ --from compose.yaml`.
model: requests
client:
  http:
    headers: {Authorization: "Bearer {token}"}
    login: {post: /login, json: {user: demo, password: demo-password}, capture: {token: $.token}}
    requests: [{get: /me}]

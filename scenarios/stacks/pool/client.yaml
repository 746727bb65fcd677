# The part of the workload that a user writes into the base of `firedrill new drills/ --from compose.yaml`.
model: set
client:
  http:
    operations:
      insert: {post: "/rooms/{key}/notes", json: {text: "{value}"}}
      elements: {get: "/rooms/{key}/notes", values: "$.notes[*].text"}

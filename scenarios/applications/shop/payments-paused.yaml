# yaml-language-server: $schema=../../scenario.schema.json
#
# The payment service of a shop hangs, so the shop repeats its charges. The team's own command compares both services.
#
# Needs Python. Run it from the root of the repository:
#
#   firedrill run scenarios/applications/shop/payments-paused.yaml
#
# With a new idempotency key for each attempt, the shop charges twice: --set target.local.env.DEFECT=new-key
name: payments-paused
description: Each paid order has exactly one charge.
labels: {system: shop}

requires: [python3]

target:
  local:
    env: {DEFECT: none}
    groups:
      shop: {command: [python3, scenarios/applications/shop/services.py, shop, "{listen.client}", "{nodes.payments.api}"]}
      payments: {ports: [api], command: [python3, scenarios/applications/shop/services.py, payments, "{listen.api}"]}

workload:
  model: requests
  rate: 10/s
  client: {http: {requests: [{post: /, json: {order: "{id}"}}]}}

faults:
  - {at: 5s, for: 3s, inject: {pause: {nodes: payments}}}

recover: 5s

checks:
  - invariant:
      name: one charge for each order
      run: [python3, scenarios/applications/shop/check_books.py, "{nodes.shop.client}", "{nodes.payments.api}"]
      within: 10s

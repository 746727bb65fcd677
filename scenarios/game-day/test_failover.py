"""Run: firedrill serve --scenario scenarios/game-day/game-day.yaml -- pytest scenarios/game-day"""

import json
import os
from typing import Any
from urllib.request import Request, urlopen


def call(method: str, path: str, body: object = None) -> Any:
    headers = {"Authorization": f"Bearer {os.environ['FIREDRILL_TOKEN']}"}
    data = json.dumps(body).encode() if body else None
    with urlopen(Request(os.environ["FIREDRILL_URL"] + path, data, headers, method=method)) as answer:
        return json.load(answer)


def test_cut_off_node_comes_back() -> None:
    call("PUT", "/faults/cut", {"partition": {"isolate": "n1"}})  # answers when it is proven
    assert call("GET", "/nodes")[0]["state"] == "cut-off"  # your own requests go here
    assert call("DELETE", "/faults/cut")["state"] == "healed"

"""A client whose counters are in its own memory, to measure the exec protocol (benches/README.md)."""

import asyncio
import collections

from firedrill_exec import Client, Json, serve

totals: collections.Counter[int] = collections.Counter()


class Counters(Client):
    async def call(self, call: Json) -> Json:
        if call["f"] == "total":
            return {"value": totals[call["key"]]}
        totals[call["key"]] += call["delta"]
        return "done"


asyncio.run(serve(Counters))

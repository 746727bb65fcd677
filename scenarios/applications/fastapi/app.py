"""Orders in Redis, which are read only by their ids: app.py ADDRESS REDIS_ADDRESS. It serves /openapi.json."""

import sys

import redis
import uvicorn
from fastapi import FastAPI, HTTPException
from pydantic import BaseModel, Field

app = FastAPI()
database = redis.Redis.from_url(f"redis://{sys.argv[2]}", socket_timeout=1)


class NewOrder(BaseModel):
    note: str
    quantity: int = Field(gt=0)


class Order(NewOrder):
    id: int


@app.post("/orders", status_code=201)
def create_order(new: NewOrder) -> Order:
    order = Order(id=database.incr("last-id"), **new.model_dump())
    database.set(f"order:{order.id}", order.model_dump_json())
    return order


@app.get("/orders/{order_id}")
def read_order(order_id: int) -> Order:
    stored = database.get(f"order:{order_id}")
    if stored is None:
        raise HTTPException(404)
    return Order.model_validate_json(stored)


host, port = sys.argv[1].rsplit(":", 1)
uvicorn.run(app, host=host, port=int(port), access_log=False)

"""An API that hands each request to a Celery worker, and does not wait for it."""

import os

from celery import Celery  # type: ignore[import-not-found]
from flask import Flask

jobs = Celery("app", broker="redis://redis:6379/0")
jobs.conf.broker_connection_retry = os.environ.get("DEFECT") != "no-reconnect"

api = Flask(__name__)


@jobs.task(name="greet")  # type: ignore[untyped-decorator]
def greet() -> None:
    """Stands for the work."""


@api.get("/")
def enqueue() -> str:
    """Queues a job."""
    greet.delay()
    return "queued"

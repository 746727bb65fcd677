"""The plugin of `pytest -p firedrill`. With `faults: on-request`, it lets faults run only during the bodies of tests.

Without firedrill, it does nothing.
"""

import http.client
import os
import time
from collections.abc import Generator

import pytest

# A test may change the environment, or freeze the time.
_ADDRESS = os.environ.get("FIREDRILL_URL", "").removeprefix("http://")
_TOKEN = os.environ.get("FIREDRILL_TOKEN", "")
_CLOCKS = (time.time,)


def _request(action: str) -> None:
    connection = http.client.HTTPConnection(_ADDRESS)
    try:
        connection.request("POST", f"/faults/{action}", headers={"Authorization": f"Bearer {_TOKEN}"})
        answer = connection.getresponse()
        if answer.status != http.HTTPStatus.NO_CONTENT:
            text = answer.read().decode().strip()
            pytest.exit(f"firedrill did not {action} faults ({text}); it needs `faults: on-request`", returncode=126)
    finally:
        connection.close()


def pytest_configure(config: pytest.Config) -> None:
    """Refuses xdist, because a fault for the test of one worker would hit the fixtures of the others."""
    if _ADDRESS and getattr(config.option, "numprocesses", None):
        pytest.exit("`-p firedrill` runs one test at a time; add `-n 0`", returncode=126)


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, None]:
    """Asks for faults around the body of a test, and notes its time for the JUnit file."""
    if not _ADDRESS:
        yield
        return
    now = _CLOCKS[0]
    _request("start")
    started_at = now()
    yield
    item.user_properties.append(("firedrill.time", f"{started_at:.3f} {now():.3f}"))
    _request("stop")

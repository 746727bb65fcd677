"""The plugin of `pytest -p firedrill`. With `faults: on-request`, it lets faults run only during the bodies of tests.

Without firedrill, it does nothing.
"""

import contextlib
import http.client
import os
import time
import unittest
from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest

# A test may change the environment, or freeze the time.
_ADDRESS = os.environ.get("FIREDRILL_URL", "").removeprefix("http://")
_TOKEN = os.environ.get("FIREDRILL_TOKEN", "")
_CLOCKS = (time.time, time.monotonic)
_CALL_TEST_METHOD = "_callTestMethod"
# The settings of the running timer of pytest-timeout, and the time at which it expires.
_TIMER = pytest.StashKey[tuple[Any, float] | None]()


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


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_timeout_set_timer(item: pytest.Item, settings: Any) -> None:
    """Notes the timer that pytest-timeout starts."""
    item.stash[_TIMER] = (settings, _CLOCKS[1]() + settings.timeout)


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_timeout_cancel_timer(item: pytest.Item) -> None:
    """Notes that the timer has stopped."""
    item.stash[_TIMER] = None


@contextlib.contextmanager
def _timer_paused(item: pytest.Item) -> Iterator[None]:
    """Pauses the timer of pytest-timeout, so that a heal may take as long as it needs."""
    timer = item.stash.get(_TIMER, None)
    if timer is None:
        yield
        return
    settings, expires_at = timer
    remaining = round(expires_at - _CLOCKS[1](), 2)
    item.config.hook.pytest_timeout_cancel_timer(item=item)
    yield
    if remaining > 0:
        item.config.hook.pytest_timeout_set_timer(item=item, settings=settings._replace(timeout=remaining))


@contextlib.contextmanager
def _faults(item: pytest.Item) -> Iterator[None]:
    """Asks for faults, and notes their time for the JUnit file."""
    now = _CLOCKS[0]
    with _timer_paused(item):
        _request("start")
    started_at = now()
    try:
        yield
    finally:
        item.user_properties.append(("firedrill.time", f"{started_at:.3f} {now():.3f}"))
        with _timer_paused(item):
            _request("stop")


def _wrap_test_method(item: pytest.Item, case: unittest.TestCase) -> None:
    """For pytest, `setUp` and `tearDown` are a part of the body. Between them, unittest calls `_callTestMethod`."""
    call = getattr(case, _CALL_TEST_METHOD)

    def call_with_faults(method: Callable[[], object]) -> None:
        with _faults(item):
            call(method)

    setattr(case, _CALL_TEST_METHOD, call_with_faults)


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object]:
    """Asks for faults around the body of a test."""
    instance = getattr(item, "instance", None)
    if not _ADDRESS:
        yield
    elif isinstance(instance, unittest.TestCase):
        _wrap_test_method(item, instance)
        yield
    else:
        with _faults(item):
            yield

"""The calls of the chat API to other services. Each is made only if its variable has a URL.

USERS   the user service. Each message asks it for the sender's profile, and does without it after two attempts.
PUSH    the push provider. It gets one notification for each message, with retries and an idempotency key.
SMS     the SMS provider. It gets one attempt for each message.

DEFECT switches on one of: no-timeout, endless-retries, no-retry, no-idempotency-key.
"""

import itertools
import json
import os
import ssl
import threading
import time
import urllib.error
import urllib.request
import uuid
from http.client import HTTPException

DEFECT = os.environ.get("DEFECT", "")
# The provider of this example has a self-signed certificate.
ANY_CERTIFICATE = ssl.create_default_context()
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE


def call(url: str, timeout: float | None, body: object = None, key: str | None = None) -> float | None:
    """Returns None after a success, and otherwise the seconds that the answer tells the caller to wait."""
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(url, data, {"Idempotency-Key": key} if key else {})
    try:
        with urllib.request.urlopen(request, timeout=timeout, context=ANY_CERTIFICATE) as answer:
            answer.read()
            return None
    except urllib.error.HTTPError as error:
        with error:
            return float(error.headers.get("Retry-After", 0))
    except (OSError, HTTPException):
        return 0


def look_up_profile() -> None:
    if "USERS" not in os.environ:
        return
    for _ in itertools.count() if DEFECT == "endless-retries" else range(2):
        if call(os.environ["USERS"] + "/v1/profile", None if DEFECT == "no-timeout" else 0.1) is None:
            return
        time.sleep(0.05)


def push(text: str) -> None:
    key = None if DEFECT == "no-idempotency-key" else str(uuid.uuid4())
    for attempt in range(1 if DEFECT == "no-retry" else 20):
        wait = call(os.environ["PUSH"] + "/v1/send", 2, {"text": text}, key)
        if wait is None:
            return
        time.sleep(max(wait, min(0.5 * 2**attempt, 4)))


def notify(text: str) -> None:
    if "PUSH" in os.environ:
        threading.Thread(target=push, args=[text], daemon=True).start()
    if "SMS" in os.environ:
        threading.Thread(target=call, args=[os.environ["SMS"], 2, {"text": text}], daemon=True).start()

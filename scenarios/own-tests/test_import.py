"""An ordinary test of the API, which knows nothing of faults."""

import os
import time
from urllib.request import Request, urlopen

URL = os.environ["API_URL"] + "/contacts"


def test_all_contacts_are_imported() -> None:
    for number in range(150):
        urlopen(Request(f"{URL}/{number}", method="PUT"), timeout=60).close()
        time.sleep(0.05)
    with urlopen(URL, timeout=60) as answer:
        assert int(answer.read()) == 150

"""Fails if a library of a requirements file is missing, and prints the command that installs it.

    python3 installed.py requirements.txt
"""

import importlib.metadata
import re
import shlex
import sys
import sysconfig
from pathlib import Path


def install_command(requirements: str) -> str:
    command = f"python3 -m pip install --requirement {shlex.quote(requirements)}"
    is_managed = Path(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED").exists()
    if is_managed and sys.prefix == sys.base_prefix:  # pip refuses to change the system's Python
        return f"python3 -m venv .venv && . .venv/bin/activate && {command}"
    return command


def main(requirements: str) -> None:
    if sys.hexversion < 0x030F0000:
        sys.exit(f"the client needs Python 3.15 or later, and python3 is {sys.version.split()[0]}")
    for name in re.findall(r"^\w[\w.-]*(?![\w.+:-])", Path(requirements).read_text("utf-8-sig"), re.MULTILINE):
        try:
            importlib.metadata.version(name)
        except importlib.metadata.PackageNotFoundError:
            sys.exit(f"{name} is not installed; run: {install_command(requirements)}")


if __name__ == "__main__":
    main(sys.argv[1])

"""Find and read the recordings of real Talos: one folder per minor version in `recorded/`."""

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

from tests.contract.calls import PLANS

FOLDER = Path(__file__).with_name("recorded")
HANG, UNTRUSTED, CLOSED = "no answer", "certificate not trusted", "connection closed"
"""The outcomes of an exchange without a gRPC status."""

Document = dict[str, Any]


def find(pattern: str) -> list[str]:
    """Return the names of the matching recordings of all versions, such as `v1.13/maintenance`."""
    return [f"{path.parent.name}/{path.stem}" for path in sorted(FOLDER.glob(f"*/{pattern}.json"))]


STATES = [name for name in find("*") if name.partition("/")[2] in PLANS]
METAL = "v1.13/metal"
METAL_STATES = [f"{METAL}/{name}" for name in ("maintenance-iso", "controlplane-installed", "installer-fails")]
VM = "v1.14/vm"
VM_STATE = f"{VM}/controlplane-upgraded"


@cache
def load(name: str) -> Document:
    """Return a recording."""
    return json.loads((FOLDER / f"{name}.json").read_text())


def answers(recording: Document, name: str) -> list[Document]:
    """Return the responses to the first call of this name."""
    return next(call for call in recording["calls"] if call["call"] == name)["wire"][0]["answers"]


def recorded_version(folder: str) -> str:
    """Return the patch version that the recordings of a folder name, or else the first one."""
    descriptions = " ".join(load(name)["machine"] for name in STATES if name.startswith(f"{folder}/"))
    named = re.search(rf"{re.escape(folder)}\.\d+", descriptions)
    return named[0] if named else f"{folder}.0"


def outcome(exchange: Document) -> str:
    """Return the status code of an exchange, or why it has none. A stream that the client abandoned counts as OK."""
    if "transport" not in exchange:
        return exchange.get("code", "OK")
    transport = exchange["transport"]
    # A server resets the stream when the deadline that the client sent has passed.
    if transport.startswith(("TimeoutError", "DEADLINE_EXCEEDED")) or "Stream reset by remote" in transport:
        return HANG
    return UNTRUSTED if "certificate" in transport.lower() else CLOSED

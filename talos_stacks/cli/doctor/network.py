"""What has to answer: the Image Factory, whose clock is compared with this one, and machines that are there already."""

import socket
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from email.utils import parsedate_to_datetime
from urllib.error import HTTPError

from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.topology import IMAGE_FACTORY, Node
from talos_stacks.topology.port_forwards import TALOS_PORT

_WITHIN = 5.0  # seconds
_OFF = 60.0
"""Seconds. Buckets refuse requests of a clock that is minutes off, and a certificate may not be valid yet."""


def clock(subject: Subject) -> Iterator[Seen]:
    """Ask the Image Factory, which every run asks, and compare clocks with it."""
    url = str(subject.topology.image_factory) if subject.topology else IMAGE_FACTORY
    request = urllib.request.Request(url, method="HEAD")  # noqa: S310 - an https URL of the stack file
    try:
        with urllib.request.urlopen(request, timeout=_WITHIN) as answer:  # noqa: S310
            date = answer.headers["Date"]
    except HTTPError as error:
        date = error.headers["Date"]
    except OSError as error:
        says = f"{url} does not answer: {getattr(error, 'reason', None) or error}"
        yield Seen("image factory", "bad", says, "let this machine reach it, or name another in imageFactory")
        return
    yield Seen("image factory", "good", url)
    if not date:
        return
    off = time.time() - parsedate_to_datetime(date).timestamp()
    if abs(off) > _OFF:
        says = f"is {abs(off):.0f} s {'ahead' if off > 0 else 'behind'}, by the clock of {url}"
        yield Seen("clock", "bad", says, "set it: certificates and signed requests depend on it")
    else:
        yield Seen("clock", "good", "right to the minute")


def machines(subject: Subject) -> Iterator[Seen]:
    """Ask machines that no platform makes whether Talos listens."""
    topology = subject.topology
    if topology is None or topology.platform.kind != "bare-metal":
        return
    with ThreadPoolExecutor(64) as at_once:
        silent = [
            node.name
            for node, hears in zip(topology.nodes, at_once.map(_hears, topology.nodes), strict=True)
            if not hears
        ]
    if silent:
        says = f"{len(silent)} of {len(topology.nodes)} do not answer on port {TALOS_PORT}: {', '.join(silent[:5])}"
        yield Seen("machines", "bad", says, "boot them from an image of Talos, and see that this machine reaches them")
    else:
        yield Seen("machines", "good", f"all {len(topology.nodes)} answer")


def _hears(node: Node) -> bool:
    try:
        with socket.create_connection((str(node.address), TALOS_PORT), timeout=_WITHIN):
            return True
    except OSError:
        return False

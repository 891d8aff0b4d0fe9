"""Explain why a Kubernetes component exited, from the end of its log."""

import re
from collections.abc import Sequence

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import TalosError, redact

_TAIL = 20  # lines
_CRI_PREFIX = re.compile(r"\S+ std(?:out|err) [FP] ?")
_ERROR = re.compile(r'^(?:Error:|error:|panic:|[EF]\d{4} )|"err":')
_KLOG_HEADER = re.compile(r"^[EF]\d{4} [^\]]*\] ")
_UNKNOWN_FLAG = re.compile(r"unknown flag: --([\w-]+)")
_INVALID_VALUE = re.compile(r'invalid argument "(.*)" for "(?:-\w, )?--([\w-]+)" flag')


async def last_error(client: Client, name: str, *, container: bool = False) -> str:
    """Return the last error in the log of a service or container, redacted; empty if there is no log."""
    try:
        log = await client.logs(name, container=container, tail=_TAIL)
    except TalosError:
        return ""
    lines = [text for line in log.splitlines() if (text := _CRI_PREFIX.sub("", line, count=1).strip())]
    errors = [line for line in lines if _ERROR.search(line)] or lines
    return redact(_KLOG_HEADER.sub("", errors[-1]).replace('\\"', '"')) if errors else ""


def rejects_flag(error: str, command: Sequence[str]) -> bool:
    """Return whether an error rejects a flag of this command line, so that every restart will fail too."""
    if unknown := _UNKNOWN_FLAG.search(error):
        return any(word.startswith(f"--{unknown[1]}=") for word in command)
    invalid = _INVALID_VALUE.search(error)
    return invalid is not None and f"--{invalid[2]}={invalid[1]}" in command

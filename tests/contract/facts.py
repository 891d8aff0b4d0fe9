"""Reduce a recorded call to the facts in which a fake must agree with Talos.

A fact is a path into an exchange and a value. Every field of every answer is one, unless a rule here says otherwise.
"""

import re
from collections.abc import Iterator
from typing import Any

from tests.contract.recordings import Document, outcome
from tests.contract.replay import content

PRESENT = "(present)"
_OWN_VALUE = re.compile(
    r"""(^|\.)(
        hostname | legacy_members | peer_urls | client_urls | id | member_id | leader | raft_\w+ | db_size\w*
        | protocol_version | storage_version | go_version | sha | arch | image | args | proto_spec | yaml_spec
        | version | created | updated | ts | last_change | bytes | \w+_fingerprint
    )$""",
    re.VERBOSE,
)
"""Fields whose values belong to one machine or one moment. Only their presence is compared."""
_LEFT_OUT = re.compile(r"\.(member|built)$")
"""The new etcd leader, which is empty after an election, and the build date, which a release may lack."""
_REPLACEMENTS = (
    (r"(?s)\n@@ .*", "\n<hunks>"),
    (r"[\w.:/-]+/[\w.-]+(:v[\d.]*\d|@sha256:\w+)", "<image>"),
    (r'node "[^"]+"', "node <name>"),
    (r"&&\n", "&& "),
    (r"(kube-system/kube-(apiserver|controller-manager|scheduler))-\S+", r"\1-<name>"),
    (r"(?s) \((last log|PID) .*", ""),
)


def facts(call: Document) -> dict[str, Any]:
    """Return the facts of a call by their paths. A path starts with the name of the method."""
    by_path = {}
    for exchange in call["wire"]:
        method = exchange["method"].rpartition("/")[2]
        for path, value in _of_exchange(method, exchange):
            by_path[f"{method}.{path}"] = _comparable(path, value)
    return {path: value for path, value in by_path.items() if not _LEFT_OUT.search(path)}


def _of_exchange(method: str, exchange: Document) -> Iterator[tuple[str, Any]]:
    yield "code", outcome(exchange)
    yield "text", exchange.get("text", "")
    answers = exchange.get("answers", [])
    if method == "Pull":  # how much progress comes before the result depends on the network and the cache
        answers = answers[-1:]
    if method == "EtcdSnapshot" or exchange.get("request", {}).get("path", "").endswith("/db"):
        yield "sizes", {len(content(answer)) for answer in answers}  # how many arrive before a kill varies
    for answer in answers:
        resource = answer.get("resource")
        name = resource and resource["spec"].get("_decoded", {}).get("metadata", {}).get("name")
        yield from _leaves(f"({name or resource['metadata']['id']})", resource) if resource else _leaves("", answer)


def _leaves(path: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from _leaves(f"{path}.{key}".lstrip("."), inner)
    elif isinstance(value, list) and isinstance(value[0], dict):
        for item in value[-1:] if path.endswith("events") else value:  # the client reads a service's last event
            name = item.get("id") if path.endswith("services") else item.get("device_name", item.get("name"))
            yield from _leaves(f"{path}({name})" if name else path, item)
    else:
        yield path, value


def _comparable(path: str, value: Any) -> Any:
    if _OWN_VALUE.search(path):
        return PRESENT
    for pattern, replacement in _REPLACEMENTS if isinstance(value, str) else ():
        value = re.sub(pattern, replacement, value)
    return value

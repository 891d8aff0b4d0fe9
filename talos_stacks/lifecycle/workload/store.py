"""The ConfigMap with the records of the workload check, which outlasts every Node.

Each changed node has a key, so the processes of an update write no record but their own. All functions raise
KubernetesError.
"""

import base64
import contextlib
import zlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data, update_key
from talos_stacks.core.formats.records import former_workload_records
from talos_stacks.lifecycle.workload.record import RecoveryRecord, parse_record

NAME = "talos-stacks-node-workloads"
_MAX_PLAIN = 2000
"""A longer record is compressed, because the records of a large batch share the 1 MiB that a ConfigMap may have."""
_COMPRESSED = "zlib:"


async def read(api: Client, listed: Iterable[Node] = ()) -> dict[str, RecoveryRecord]:
    """Return the records by the name of the changed node, with those that an earlier release left on these Nodes."""
    stored = map(_decode, (await read_data(api, NAME)).values())
    records = {record.name: record for record in stored if record}
    for node in listed:
        for former in _former_records(node):
            records[former.name] = records.get(former.name, former).including(former)
    return records


async def find_annotated(api: Client) -> list[Node]:
    """Return the Nodes on which an earlier release has left records."""
    return [node for node in await nodes.nodes(api) if former_workload_records(node.annotations)]


async def read_and_convert(api: Client, annotated: Sequence[Node] | None = None) -> dict[str, RecoveryRecord]:
    """Return all records, and move those of an earlier release from the Nodes into the ConfigMap."""
    if annotated is None:
        annotated = await find_annotated(api)
    records = await read(api, annotated)
    with contextlib.suppress(KubernetesError):  # etcd may have an alarm. The next run then converts them.
        for node in annotated:
            for former in _former_records(node):
                await write(api, records[former.name])
            await nodes.annotate(api, node.name, dict.fromkeys(former_workload_records(node.annotations)))
    return records


async def write(api: Client, record: RecoveryRecord) -> None:
    await merge_data(api, NAME, {record.name: _encode(record)})


async def update(api: Client, name: str, change: Callable[[RecoveryRecord | None], RecoveryRecord | None]) -> None:
    """Replace a node's record with what ``change`` makes of it. None stands for no record."""

    def change_text(text: str) -> str:
        stored = _decode(text)
        changed = change(stored)
        if changed is stored:
            return text
        return _encode(changed) if changed else ""

    await update_key(api, NAME, name, change_text)


async def remove(api: Client, name: str) -> None:
    await update(api, name, lambda _: None)


def _former_records(node: Node) -> Sequence[RecoveryRecord]:
    records = []
    for text, deletes_node in former_workload_records(node.annotations).values():
        if record := parse_record(text):
            records.append(replace(record, deletes_node=deletes_node))
    return records


def _encode(record: RecoveryRecord) -> str:
    if len(record.text) <= _MAX_PLAIN:
        return record.text
    return _COMPRESSED + base64.b64encode(zlib.compress(record.text.encode())).decode()


def _decode(text: str) -> RecoveryRecord | None:
    if text.startswith(_COMPRESSED):
        try:
            text = zlib.decompress(base64.b64decode(text.removeprefix(_COMPRESSED))).decode()
        except ValueError, zlib.error:
            return None
    return parse_record(text)

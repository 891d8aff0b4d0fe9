"""Record what a machine answers to the calls of a state, without secrets, in the format of `recorded/`."""

import asyncio
import base64
import json
import re
import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message
from grpclib import events
from grpclib.client import Channel

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.clients.talos.gen import machine_pb2, resources_pb2
from talos_stacks.core.ports import TALOS_API_PORT
from tests.contract.calls import ANONYMOUS, CALLS, PLANS, Inputs, Plan
from tests.contract.recordings import HANG, Document, load, outcome

MAX_ANSWERS = 16
"""The number of messages that are kept of a stream."""
SPECS: Mapping[str, type[Message]] = {
    "MachineStatuses.runtime.talos.dev": resources_pb2.MachineStatusSpec,
    "Versions.runtime.talos.dev": resources_pb2.VersionSpec,
    "TimeStatuses.v1alpha1.talos.dev": resources_pb2.TimeStatusSpec,
    "ExtensionStatuses.runtime.talos.dev": resources_pb2.ExtensionStatusSpec,
    "APIServerConfigs.kubernetes.talos.dev": resources_pb2.APIServerConfigSpec,
    "ControllerManagerConfigs.kubernetes.talos.dev": resources_pb2.ControllerManagerConfigSpec,
    "SchedulerConfigs.kubernetes.talos.dev": resources_pb2.SchedulerConfigSpec,
    "KubeletSpecs.kubernetes.talos.dev": resources_pb2.KubeletSpecSpec,
    "EtcdMembershipStatuses.etcd.talos.dev": resources_pb2.EtcdMembershipStatusSpec,
    "EtcdServiceSpecs.etcd.talos.dev": resources_pb2.EtcdServiceSpecSpec,
    "PKIStatuses.etcd.talos.dev": resources_pb2.EtcdPKIStatusSpec,
    "SecretStatuses.kubernetes.talos.dev": resources_pb2.SecretsStatusSpec,
}
"""The resource types without secrets. The spec of every other type is removed."""
_HANG_TIMEOUT = 0.5  # seconds
_DIFF = re.compile(r"^(@@ [^@]*@@).*", re.DOTALL | re.MULTILINE)
_SECRET = re.compile(r"^\s*(?:id|key|token|secret|\w+EncryptionSecret): (\S{16,})$", re.MULTILINE)


class _PlainClient(Client):
    """A client whose exchanges can be observed: one at a time, message by message, and each to its end."""

    async def _if_etcd_runs(self, call):
        return await call

    async def etcd_snapshot(self, *, timeout=60.0):
        request = machine_pb2.EtcdSnapshotRequest()
        async for message in self._connection.stream(self._machine.EtcdSnapshot, request, timeout):
            yield message.bytes


async def record(
    state: str,
    address: str,
    credentials_by_role: Mapping[str, Credentials],
    inputs: Inputs,
    *,
    machine: str,
    port: int = TALOS_API_PORT,
    plan: Plan | None = None,
    hanging: Collection[tuple[str, str]] = (),
) -> Document:
    """Make the calls of a state to a machine that is in that state, and return the recording.

    Args:
        state: A key of `PLANS`.
        address: The machine's address.
        credentials_by_role: Credentials for each role in the plan, except `ANONYMOUS`.
        inputs: The values that the calls send.
        machine: A description of the machine, such as "machined v1.13.9, container mode".
        port: The Talos API port.
        plan: The calls to make, if not those of `PLANS`.
        hanging: Steps of the plan that are expected to get no answer. They run first, all at once, with a short
            deadline.
    """

    async def make(role: str, name: str, inputs: Inputs) -> Document:
        credentials = None if role == ANONYMOUS else credentials_by_role[role]
        async with _PlainClient(address, credentials, port=port, timeout=inputs.timeout) as client:
            started = time.monotonic()
            wire = await _capture(client, name, inputs)
            return {"call": name, "as": role, "seconds": round(time.monotonic() - started, 1), "wire": wire}

    short = replace(inputs, timeout=_HANG_TIMEOUT)
    hung = dict(zip(hanging, await asyncio.gather(*(make(*step, short) for step in hanging)), strict=True))
    calls = [hung.get(step) or await make(*step, inputs) for step in plan or PLANS[state]]
    text = json.dumps({"machine": machine, "state": state, "address": address, "calls": calls})
    for secret in _SECRET.findall(inputs.configuration):
        text = text.replace(secret, "<removed>")
    return json.loads(text)


async def record_again(
    name: str, address: str, credentials_by_role: Mapping[str, Credentials], inputs: Inputs
) -> Document:
    """Make the calls of a recording to a fake machine, except for those of roles without credentials."""
    calls = [call for call in load(name)["calls"] if call["as"] in (ANONYMOUS, *credentials_by_role)]
    plan = tuple((call["as"], call["call"]) for call in calls)
    hanging = [step for step, call in zip(plan, calls, strict=True) if outcome(call["wire"][-1]) == HANG]
    return await record(name, address, credentials_by_role, inputs, machine="fake", plan=plan, hanging=hanging)


def write(recording: Document, folder: Path) -> Path:
    """Write a recording into the folder of a Talos minor version, and return the file."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{recording['state']}.json"
    path.write_text(json.dumps(recording, indent=1) + "\n")
    return path


async def _capture(client: Client, name: str, inputs: Inputs) -> list[Document]:
    connection = client._connection
    wire = _listen(connection.channel) if connection.channel else _listen_in_memory(connection)
    failure = "no status"
    try:
        await CALLS[name](client, inputs)
    except TalosError as error:
        failure = f"{error.code.name}: {error.message}"
    for exchange in wire:
        if "code" not in exchange and not exchange["answers"]:
            exchange.update(code=None, transport=failure)
    return wire


def _listen(channel: Channel) -> list[Document]:
    """Return a list that receives every exchange on the channel. One that the client abandons gets no `code`."""
    wire: list[Document] = []
    open_stream = channel.request

    def request(method: str, *args: Any, **kwargs: Any) -> Any:
        # The SendRequest event comes too late for a call that fails to connect.
        wire.append({"method": method, "answers": []})
        return open_stream(method, *args, **kwargs)

    async def sent(event: events.SendMessage) -> None:
        wire[-1].setdefault("request", _without_secrets(event.message, wire[-1]))

    async def received(event: events.RecvMessage) -> None:
        if len(wire[-1]["answers"]) < MAX_ANSWERS:
            wire[-1]["answers"].append(_without_secrets(event.message, wire[-1]))

    async def ended(event: events.RecvTrailingMetadata) -> None:
        wire[-1]["code"] = event.status.name
        if event.status_message:
            wire[-1]["text"] = _without_diff(event.status_message)

    channel.request = request
    events.listen(channel, events.SendMessage, sent)
    events.listen(channel, events.RecvMessage, received)
    events.listen(channel, events.RecvTrailingMetadata, ended)
    return wire


def _listen_in_memory(connection: Any) -> list[Document]:
    """Return a list that receives every exchange with the cluster in memory, which has no channel."""
    wire: list[Document] = []
    make_exchange = connection.exchange

    async def exchange(method: Any, request: Any, timeout: float) -> list[Message]:
        wire.append({"method": method.name, "answers": []})
        entry = wire[-1]
        entry["request"] = _without_secrets(request[0] if isinstance(request, list) else request, entry)
        try:
            responses = await make_exchange(method, request, timeout)
        except TalosError as error:
            if error.was_sent and error.code is not Code.DEADLINE_EXCEEDED:
                entry.update(code=error.code.name, text=error.message)
            raise
        entry.update(code="OK", answers=[_without_secrets(response, entry) for response in responses])
        return responses

    connection.exchange = exchange
    return wire


def _without_secrets(message: Any, exchange: Document) -> Document:
    fields = MessageToDict(message, preserving_proto_field_name=True)
    is_public_file = exchange.get("request", {}).get("path", "").startswith("/proc/")
    for key in {"data", "bytes"} & fields.keys():
        if not is_public_file:
            fields[key] = f"<{len(getattr(message, key))} bytes removed>"
    for part in fields.get("messages", ()):
        if "mode_details" in part:
            part["mode_details"] = _without_diff(part["mode_details"])
    if resource := fields.get("resource"):
        resource["spec"] = _public_spec(resource["metadata"]["type"], resource.get("spec", {}))
    return fields


def _public_spec(kind: str, spec: Document) -> Document:
    if kind not in SPECS:
        return {key: f"<{len(value)} characters removed>" for key, value in spec.items()}
    encoded = spec.get("proto_spec", "")
    decoded = SPECS[kind].FromString(base64.b64decode(encoded))
    return {"proto_spec": encoded, "_decoded": MessageToDict(decoded, preserving_proto_field_name=True)}


def _without_diff(text: str) -> str:
    """Cut a text after its first hunk header: Talos's configuration diffs show secrets in plaintext."""
    return _DIFF.sub(r"\1 <diff removed>", text)

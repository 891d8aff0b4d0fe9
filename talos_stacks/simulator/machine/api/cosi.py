"""The read-only part of the COSI resource API (cosi.resource.State), as needed for ``talosctl get`` and watches."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import cosi_pb2
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.apid import ADMIN
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType, singular
from talos_stacks.simulator.machine.resources.machine import RESOURCE_TYPES

_POLL = 0.2  # real seconds between two polls of a watch
_DEFINITIONS = "ResourceDefinitions.meta.cosi.dev"


def _definitions(session: ResourceContext) -> Iterator[Item]:
    for kind in (*RESOURCE_TYPES, _META):
        is_sensitive = kind.is_sensitive_in(releases.minor(session.entry.version))
        short = kind.type.partition(".")[0]
        sensitivity = "sensitive" if is_sensitive else "non-sensitive"
        names = sorted({*kind.names, *kind.aliases, kind.type.lower()})
        spec = specs.ResourceDefinitionSpec(
            resource_type=kind.type,
            display_type=singular(short),
            default_namespace=kind.namespace,
            aliases=kind.aliases,
            all_aliases=names,
            print_columns=[
                specs.ResourceDefinitionSpec.PrintColumn(name=name, json_path=path) for name, path in kind.columns
            ],
            sensitivity=int(is_sensitive),  # type: ignore[arg-type]
        )
        yaml_spec = {
            "type": kind.type,
            "displayType": spec.display_type,
            "aliases": names,
            "defaultNamespace": kind.namespace,
            "printColumns": [{"name": name, "jsonPath": path} for name, path in kind.columns],
            "sensitivity": sensitivity if is_sensitive else "",
        }
        yield Item(kind.type.lower(), spec.SerializeToString(), json.dumps(yaml_spec))


_META = ResourceType(_DEFINITIONS, "meta", ("rd",), _definitions)
_BY_TYPE: Mapping[str, ResourceType] = {kind.type: kind for kind in (*RESOURCE_TYPES, _META)}


async def get(call: Call) -> cosi_pb2.GetResponse:
    for resource in _resources(call):
        if resource.metadata.id == call.request.id:
            return cosi_pb2.GetResponse(resource=resource)
    request = call.request
    raise GRPCError(
        Status.NOT_FOUND, f"resource {request.type}({request.namespace}/{request.id}@undefined) doesn't exist"
    )


async def list_resources(call: Call) -> AsyncIterator[cosi_pb2.ListResponse]:
    for resource in _resources(call):
        yield cosi_pb2.ListResponse(resource=resource)


async def watch(call: Call) -> AsyncIterator[cosi_pb2.WatchResponse]:
    """Stream the current resources, then every change until the boot session ends."""
    request = call.request
    previous: dict[str, cosi_pb2.Resource] = {}
    first = True
    yield cosi_pb2.WatchResponse()  # acknowledges that the watch is established
    while not call.session.ended_with.done():
        current = {
            r.metadata.id: r for r in _resources(call) if not request.HasField("id") or r.metadata.id == request.id
        }
        events = list(_changes(previous, current)) if not first or _wants_initial_state(request) else []
        if first and request.HasField("id") and not current:
            missing = cosi_pb2.Metadata(namespace=request.namespace, type=request.type, id=request.id, phase="running")
            events.append(cosi_pb2.Event(event_type=cosi_pb2.DESTROYED, resource=cosi_pb2.Resource(metadata=missing)))
        if first and not request.HasField("id") and request.options.bootstrap_contents:
            events.append(cosi_pb2.Event(event_type=cosi_pb2.BOOTSTRAPPED))
        previous, first = current, False
        for event in events if not request.options.aggregated else ():
            yield cosi_pb2.WatchResponse(event=[event])
        if events and request.options.aggregated:
            yield cosi_pb2.WatchResponse(event=events)
        await asyncio.sleep(_POLL)


def _wants_initial_state(request: cosi_pb2.WatchRequest) -> bool:
    return request.HasField("id") or request.options.bootstrap_contents


def _changes(
    before: Mapping[str, cosi_pb2.Resource], current: Mapping[str, cosi_pb2.Resource]
) -> Iterator[cosi_pb2.Event]:
    for name, resource in current.items():
        if name not in before:
            yield cosi_pb2.Event(event_type=cosi_pb2.CREATED, resource=resource)
        elif before[name].metadata.version != resource.metadata.version:
            yield cosi_pb2.Event(event_type=cosi_pb2.UPDATED, resource=resource, old=before[name])
    for name in before.keys() - current.keys():
        yield cosi_pb2.Event(event_type=cosi_pb2.DESTROYED, resource=before[name])


def _resources(call: Call) -> Iterator[cosi_pb2.Resource]:
    kind = _BY_TYPE.get(call.request.type)
    if kind is None or kind.since > releases.minor(call.session.entry.version):
        raise GRPCError(Status.PERMISSION_DENIED, f'resource type "{call.request.type}" is not supported')
    if kind.is_sensitive_in(releases.minor(call.session.entry.version)) and ADMIN not in call.roles:
        raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
    if call.request.namespace != kind.namespace:
        return
    for item in kind.items(call.session):
        key = f"{kind.type}/{item.id}"
        metadata = cosi_pb2.Metadata(
            namespace=kind.namespace,
            type=kind.type,
            id=item.id,
            version=str(call.session.versions.of(key, item.proto)),
            phase="running",
            annotations={"talos.dev/yaml-spec": "1"} if kind.type.startswith("MachineConfigs") else {},
        )
        for timestamp in (metadata.created, metadata.updated):
            timestamp.FromNanoseconds(int(call.session.versions.changed[key] * 1e9))
        yield cosi_pb2.Resource(metadata=metadata, spec=cosi_pb2.Spec(proto_spec=item.proto, yaml_spec=item.yaml))


HANDLERS: Mapping[str, RpcHandler] = {
    "/cosi.resource.State/Get": get,
    "/cosi.resource.State/List": list_resources,
    "/cosi.resource.State/Watch": watch,
}

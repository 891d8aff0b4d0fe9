"""Replace the gRPC connection below the real Talos client.

A call has the name of its gRPC method. LifecycleService's Upgrade is `Install`, and a read of resources has the name
of their type, such as `MachineStatuses`.
"""

import asyncio
import ssl
import time

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.connection import Connection
from talos_stacks.clients.talos.models import Stage
from tests.memory_cluster import etcd_calls, machine_calls
from tests.memory_cluster.access import check_access
from tests.memory_cluster.calls import Call
from tests.memory_cluster.errors import LostConnectionError, NotSentError, RpcError, missing_resource
from tests.memory_cluster.resources import RESOURCES

_CHANGES = machine_calls.CHANGES | etcd_calls.CHANGES
HANDLERS = machine_calls.QUERIES | etcd_calls.QUERIES | _CHANGES


class MemoryConnection(Connection):
    channel = None
    certificate = None

    def __init__(self, cluster, node, address, port, context, relay_to):
        self._cluster = cluster
        self._node = node
        self._address = relay_to or address
        self._port = port
        self._has_credentials = context.verify_mode is ssl.CERT_REQUIRED

    def close(self):
        pass

    async def call(self, method, request, timeout):
        (response,) = await self.exchange(method, request, timeout)
        return response

    async def upload(self, method, requests, timeout):
        return await self.call(method, [request async for request in requests], timeout)

    async def stream(self, method, request, timeout):
        for response in await self.exchange(method, request, timeout):
            yield response

    async def download(self, method, request, timeout):
        for response in await self.exchange(method, request, timeout):
            yield response.bytes

    async def exchange(self, method, request, timeout):
        """Make a call, and return all of its responses."""
        machine = None
        try:
            async with asyncio.timeout(timeout):
                machine = await self._connect()
                name, handler = self._route(machine, method, request)
                is_change = name in _CHANGES and not getattr(request, "dry_run", False)
                call = Call(name, machine.name, server=machine.name, request=request, is_change=is_change)
                return _responses(method.reply_type, await self._cluster.serve(call, handler))
        except TimeoutError:
            failure = self.error(Code.DEADLINE_EXCEEDED, f"no response within {timeout:g} s")
        except LostConnectionError as error:
            machine = None if isinstance(error, NotSentError) else machine
            failure = self.error(Code.UNAVAILABLE, f"no connection to {self._address}")
        except RpcError as error:
            failure = self.error(error.code, str(error))
        failure.was_sent = machine is not None
        raise failure

    async def _connect(self):
        machine = await self._cluster.connect(self._address, self._port)
        if machine.stage is Stage.MAINTENANCE and self._has_credentials:
            raise RpcError(Code.UNAUTHENTICATED, "certificate verification failed: self-signed certificate")
        if machine.stage is not Stage.MAINTENANCE and not self._has_credentials:
            raise RpcError(Code.UNAVAILABLE, f"{self._address} closed the connection during the call")
        return machine

    def _route(self, machine, method, request):
        _, service, name = method.name.split("/")
        if service.endswith(".State"):
            handler = _get_resource if name == "Get" else _list_resources
            name = _kind(request)
        else:
            name = "Install" if service.endswith(".LifecycleService") else name
            handler = self._cluster.handlers.get(name) or self._cluster.fail_test(f"unknown Talos call {method.name}")

        def handle():
            check_access(machine, service, name)
            return handler(machine, request)

        return name, handle


def _responses(kind, result):
    if isinstance(result, list):
        return [kind(**fields) for fields in result]
    return [kind(messages=[result or {}]) if "messages" in kind.DESCRIPTOR.fields_by_name else kind(**(result or {}))]


def _kind(request):
    return request.type.partition(".")[0]


def _list_resources(machine, request):
    kind = _kind(request)
    if kind not in machine.resources and kind not in RESOURCES:
        machine.cluster.fail_test(f"unknown resource type {request.type}")
    specs = machine.resources[kind] if kind in machine.resources else RESOURCES[kind](machine)
    metadata = {"namespace": request.namespace, "type": request.type, "version": "1", "phase": "running"}
    if kind == "EtcdSpecs" and machine.etcd_config:  # It has just changed, and etcd has yet to restart.
        metadata |= {"version": "2", "updated": {"seconds": int(time.time())}}
    return [
        {"resource": {"metadata": metadata | {"id": name}, "spec": {"proto_spec": spec.SerializeToString()}}}
        for name, spec in specs.items()
    ]


def _get_resource(machine, request):
    for response in _list_resources(machine, request):
        if response["resource"]["metadata"]["id"] == request.id:
            return response
    raise missing_resource(request.type, request.namespace, request.id)

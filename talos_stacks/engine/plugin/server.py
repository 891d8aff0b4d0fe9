"""The provider's implementation of Pulumi's resource provider interface, its gRPC servicer and its entry point."""

import asyncio
import json
import os
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any, cast, override

import grpc
from pulumi.provider.experimental import provider as sdk
from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.provider.experimental.server import ProviderServicer
from pulumi.runtime import rpc

from talos_stacks.core import run_log, tokens
from talos_stacks.core.concurrency import Once
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import ANSWERING_NODES, CONTROL_PLANES_TO_RESET, DEPLOYED_ROSTER, DESTROY
from talos_stacks.core.machine_identity import Roster
from talos_stacks.core.secrets.masking import add_credentials, add_secrets, mask
from talos_stacks.engine.invocation import UNKNOWN_COMMAND, invocations
from talos_stacks.engine.plain_log import find_log
from talos_stacks.engine.plugin.process import EngineLog, address_hints_for, engine_address, serve_plugin, stack_of
from talos_stacks.engine.plugin.resources import resource_of
from talos_stacks.engine.plugin.resources.base import Call, difference
from talos_stacks.lifecycle.inputs import REPEAT, UNKNOWN
from talos_stacks.lifecycle.manifests.spec import HELD
from talos_stacks.lifecycle.node_removal.spec import REMOVAL, ROSTER
from talos_stacks.lifecycle.workload.spec import HealthChecks
from talos_stacks.state import urn_name, urn_type
lazy from talos_stacks.clients.talos import Credentials, address_map
lazy from talos_stacks.clients.talos.credentials import KubeadmCredentials
lazy from talos_stacks.engine.destroy.plain import check_destroy
lazy from talos_stacks.engine.destroy.resets import write_from_provider
lazy from talos_stacks.engine.destroy.snapshot import DestroySnapshot
lazy from talos_stacks.lifecycle.health.polling import WaitOptions
lazy from talos_stacks.lifecycle.hooks import this_run
lazy from talos_stacks.lifecycle.hooks.spec import Supplies
lazy from talos_stacks.lifecycle.node_removal.reset_guard import ResetGuard
lazy from talos_stacks.lifecycle.snapshots.storage import SnapshotError
lazy from talos_stacks.machinery.clients import certificate_expiry
lazy from talos_stacks.platforms.proxmox.guests import GUARD_VMS, LeavingVms
lazy from talos_stacks.state.public_addresses import PUBLIC_ADDRESSES

Properties = Mapping[str, PropertyValue]
_SECRET_OUTPUTS = ("drift",)
"""The drift names objects and keys, which may come from a secret. The resource option for secret outputs would not
reach a refresh of an earlier state, and Pulumi would reject the plans that were saved without it."""

_MAY_BE_UNKNOWN = ("address", "images", "machineUrn", "manifests")
"""The SDK passes on Pulumi's marker for an unknown value as a string. Any other property keeps that string, so that it
counts as changed, and a preview does not hide a step."""


def plain(properties: Properties) -> dict[str, Any]:
    """Return the properties as plain values, with whole numbers as int."""
    return {name: _plain(value, name) for name, value in properties.items()}


def with_changes(properties: Properties, changes: Mapping[str, Any]) -> dict[str, PropertyValue]:
    """Return the properties with the plain values in ``changes`` applied. None removes a property."""
    unchanged = {name: value for name, value in properties.items() if name not in changes}
    changed = {name: _property(value) for name, value in changes.items() if value is not None}
    return unchanged | {name: value.with_secret(name in _SECRET_OUTPUTS) for name, value in changed.items()}


def _plain(value: PropertyValue, name: str = "") -> Any:
    match value.value:
        case rpc.UNKNOWN if name in _MAY_BE_UNKNOWN:
            return UNKNOWN
        case str(text):
            return text
        case bool(flag):
            return flag
        case float(number):
            return int(number) if number.is_integer() else number
        case Mapping() as entries:
            return {key: _plain(entry, key) for key, entry in entries.items()}
        case Sequence() as entries:
            return [_plain(entry) for entry in entries]
        case other:
            return other


def _add_secret_words(properties: Properties) -> None:
    """Mask each secret property that is one word, such as an image, because Pulumi does not filter the run's log.

    A secret document is mostly public text, and no message quotes its values.
    """
    pending = list(properties.values())
    while pending:
        value = pending.pop()
        match value.value:
            case str(text):
                add_secrets([text] if value.is_secret and len(text.split()) == 1 else [])
            case Mapping() as entries:
                pending += entries.values()
            case Sequence() as entries:
                pending += entries


def _property(value: Any) -> PropertyValue:
    match value:
        case Mapping() as entries:
            return PropertyValue({name: _property(entry) for name, entry in entries.items()})
        case list() as entries:
            return PropertyValue([_property(entry) for entry in entries])
        case other:
            return PropertyValue(other)


_CREDENTIALS = ("ca", "crt", "key")
_KUBEADM = ("etcdCa", "etcdCaKey", "kubernetesCa", "kubernetesCaKey")
"""The configuration keys with a kubeadm cluster's CAs, during a migration."""
_CLOUD = "cloud"
"""The configuration key with the OpenStack region and credentials for stopping kubeadm servers."""
_ADDRESS_MAP = "ways"
"""The configuration key with the address map, as JSON."""
_REMOTE_ACCESS = "remoteAccess"
"""The configuration key with the stack's Talos endpoints and Kubernetes server, as JSON."""
_HEALTH_CHECKS = "healthChecks"
"""The configuration key with the health checks of the workload, as JSON."""
_HOOK_SUPPLIES = "hookSupplies"
"""The configuration key with the secrets and the earlier commands of the hooks, as JSON."""

_KEYS = ("accessKey", "secretKey")
"""The configuration keys for a cloud's API and object storage. Such a provider has no Talos credentials."""


class Plugin(sdk.Provider):
    """Dispatches requests to the resources. Credentials are provider configuration, so the state has them only once.

    Only create, update, read and delete contact nodes. A preview compares inputs with the state.
    """

    def __init__(self, log: EngineLog) -> None:
        self._log = log
        self._credentials: dict[str, str] = {}
        self._keys: dict[str, str] = {}
        self._control_planes: dict[str, None] = {}
        self._roster = Roster.parse(os.environ.get(DEPLOYED_ROSTER, ""))
        self._warned: set[str] = set()
        self._running: set[asyncio.Task[Any]] = set()
        self._open_ports: Callable[[], AbstractAsyncContextManager[None]] = nullcontext
        self._require_own_vm: Callable[[str], Awaitable[None]] | None = None
        self._reset_variables: Mapping[str, str] = os.environ
        self._reset_guard: ResetGuard | None = None
        self._save_cluster: Callable[[], Awaitable[None]] | None = None
        self._snapshot: DestroySnapshot | None = None

    @override
    async def check_config(self, request: sdk.CheckRequest) -> sdk.CheckResponse:
        return sdk.CheckResponse(request.new_inputs, [])

    @override
    async def diff_config(self, request: sdk.DiffRequest) -> sdk.DiffResponse:
        """Let the engine do the diff, because the SDK encodes ``changes=True`` as the value for "no changes"."""
        return sdk.DiffResponse()

    @override
    async def configure(self, request: sdk.ConfigureRequest) -> sdk.ConfigureResponse:
        config = plain(request.args)
        add_credentials(config)
        add_secrets([config.get(_CLOUD) or ""])
        if supplies := config.get(_HOOK_SUPPLIES):
            this_run.supply(Supplies.parse(supplies))
        self._keys = {name: config[name] for name in _KEYS if config.get(name)}
        routes = (_ADDRESS_MAP, _REMOTE_ACCESS, PUBLIC_ADDRESSES)
        self._credentials = {
            name: config[name]
            for name in (*_CREDENTIALS, *_KUBEADM, _CLOUD, *routes, _HEALTH_CHECKS, REMOVAL)
            if config.get(name)
        }
        return sdk.ConfigureResponse(supports_preview=True)

    async def prepare_destroy(self, urn: str, provider_id: str) -> None:
        """Check a plain `pulumi destroy`, if this provider has the cluster's nodes. Raises OperationError."""
        if "ca" not in self._credentials or DESTROY in os.environ:
            return
        commands = invocations()
        if not commands:
            raise OperationError(UNKNOWN_COMMAND)
        if not any(command.operation == "destroy" for command in commands):
            return
        checked = await asyncio.to_thread(check_destroy, stack_of(urn), provider_id)
        for warning in checked.warnings:
            await self._log.warn(urn, warning)
        os.environ[DESTROY] = stack_of(urn)
        os.environ[ANSWERING_NODES] = " ".join(checked.answering)
        self._reset_variables = checked.environment
        self._roster = checked.roster
        self._open_ports = checked.ports.opened
        self._snapshot = checked.snapshot

    @override
    async def invoke(self, request: sdk.InvokeRequest) -> sdk.InvokeResponse:
        """Remember the VMs that this update will delete, to check each after its node's removal."""
        if request.tok != GUARD_VMS:
            raise OperationError(f"the talos-lifecycle provider has no function {request.tok}")
        vms = LeavingVms.parse(plain(request.args)["vms"])
        add_secrets([vms.login.token])
        self._require_own_vm = vms.require_own_vm
        return sdk.InvokeResponse()

    @override
    async def check(self, request: sdk.CheckRequest) -> sdk.CheckResponse:
        """Validate the inputs. ``Servicer`` adds them to the response."""
        inputs = plain(request.new_inputs)
        failures = list(resource_of(request.urn).failures(inputs))
        if not failures:
            self._remember_control_planes(inputs)
            if isinstance(roster := inputs.get(ROSTER), str):
                self._roster |= Roster.parse(roster)
        return sdk.CheckResponse(None, [sdk.CheckFailure(*failure) for failure in failures])

    @override
    async def diff(self, request: sdk.DiffRequest) -> sdk.DiffResponse:
        inputs = plain(request.new_inputs)
        response = resource_of(request.urn).diff(plain(request.old_state), inputs)
        if inputs.get(REPEAT) is True and not response.changes:
            return difference([REPEAT])
        return response

    @override
    async def create(self, request: sdk.CreateRequest) -> sdk.CreateResponse:
        """Create a resource. Its ID is its name."""
        if request.preview:
            planned = resource_of(request.urn).planned({}, plain(request.properties))
            return sdk.CreateResponse(None, with_changes(request.properties, planned))
        _add_secret_words(request.properties)
        operation = resource_of(request.urn).create(plain(request.properties), self._call(request.urn))
        properties = with_changes(request.properties, await self._interruptible(operation))
        return sdk.CreateResponse(request.urn.rpartition("::")[2], properties)

    @override
    async def update(self, request: sdk.UpdateRequest) -> sdk.UpdateResponse:
        state, inputs = plain(request.olds), plain(request.news)
        if request.preview:
            return sdk.UpdateResponse(with_changes(request.news, resource_of(request.urn).planned(state, inputs)))
        _add_secret_words(request.olds)
        _add_secret_words(request.news)
        operation = resource_of(request.urn).update(state, inputs, self._call(request.urn))
        return sdk.UpdateResponse(with_changes(request.news, await self._interruptible(operation)))

    @override
    async def read(self, request: sdk.ReadRequest) -> sdk.ReadResponse:
        """Read a resource's live state, using the inputs of the last update."""
        _add_secret_words(request.properties)
        outputs = plain(request.properties)
        state = outputs | plain(request.inputs) | {"outputs": outputs}
        self._remember_control_planes(state)
        if urn_type(request.urn) == tokens.MEMBERSHIP:
            await self._warn_of_expiry(request.urn)
        operation = resource_of(request.urn).read(state, self._call(request.urn))
        properties = with_changes(request.properties, await self._interruptible(operation))
        return sdk.ReadResponse(request.resource_id, properties, dict(request.inputs))

    async def _warn_of_expiry(self, urn: str) -> None:
        """A node that rejects the certificate seems unreachable, and a refresh leaves such a node as it is."""
        with suppress(ValueError):  # The client reports a certificate that cannot be parsed.
            expiry = certificate_expiry(self._credentials.get("crt", ""))
            if expiry <= datetime.now(UTC):
                await self._log.warn(
                    urn,
                    f"{urn_name(urn)} was not refreshed, because the Talos client certificate in the state expired on"
                    f" {expiry:%Y-%m-%d}; renew it with `talos-stacks recover`, and refresh again",
                )

    @override
    async def delete(self, request: sdk.DeleteRequest) -> None:
        _add_secret_words(request.properties)
        state = plain(request.properties)
        self._remember_control_planes(state)
        await self._interruptible(self._delete(request.urn, state))

    async def _delete(self, urn: str, state: Mapping[str, Any]) -> None:
        if self._snapshot:
            self._save_cluster = self._save_cluster or Once(partial(self._take_snapshot, self._snapshot, urn))
            await self._save_cluster()
        is_membership = urn_type(urn) == tokens.MEMBERSHIP
        if is_membership and CONTROL_PLANES_TO_RESET in self._reset_variables and self._reset_guard is None:
            self._reset_guard = ResetGuard(self._reset_variables, partial(write_from_provider, stack_of(urn)))
        async with self._open_ports() if is_membership else nullcontext():
            await resource_of(urn).delete(state, self._call(urn))
        if is_membership and self._require_own_vm:
            await self._require_own_vm(urn_name(urn))

    async def _take_snapshot(self, snapshot: DestroySnapshot, urn: str) -> None:
        """Every deletion waits for this. Pulumi deletes a machine only after its Membership, so none is gone yet."""
        try:
            async with self._open_ports():
                await snapshot.take(WaitOptions(report=self._call(urn).report))
        except SnapshotError as error:
            raise OperationError(f"no node was erased: {error}") from None

    @override
    async def cancel(self) -> None:
        """Cancel the running operations after an interrupt. The next update resumes them."""
        for task in self._running:
            task.cancel()

    def _remember_control_planes(self, values: Mapping[str, Any]) -> None:
        """Collect the nodes that can proxy. As configuration, they would change the provider of every stack."""
        for key in ("controlPlanes", "nodes"):
            entries = values.get(key)
            for entry in entries if isinstance(entries, list) else ():
                is_known = isinstance(entry, Mapping) and isinstance(entry.get("address"), str)
                if is_known and entry.get("machineType") != "worker" and not entry.get("kubeadm"):
                    self._control_planes[entry["address"]] = None

    def _use_routes(self) -> None:
        named = json.loads(self._credentials.get(_REMOTE_ACCESS, "{}"))
        proxies = address_map.Proxies(tuple(self._control_planes), **named)
        forwards, public = (json.loads(self._credentials.get(key, "{}")) for key in (_ADDRESS_MAP, PUBLIC_ADDRESSES))
        address_map.use(forwards, proxies, public)

    def _call(self, urn: str) -> Call:
        self._use_routes()
        return Call(
            identity=self._load_credentials,
            report=partial(self._log.info, urn),
            keys=self._keys,
            cloud=self._credentials.get(_CLOUD, ""),
            health_checks=HealthChecks.parse(self._credentials.get(_HEALTH_CHECKS, "")),
            removal=json.loads(self._credentials.get(REMOVAL, "{}")),
            roster=self._roster,
            stack=stack_of(urn),
            warned=self._warned,
            reset_guard=self._reset_guard,
        )

    def _load_credentials(self) -> Any:
        missing = [name for name in _CREDENTIALS if name not in self._credentials]
        if missing:
            raise OperationError(f"the provider configuration is missing {', '.join(missing)}")
        encoded = {name: value.encode() for name, value in self._credentials.items()}
        kubeadm = [encoded[name] for name in _KUBEADM if name in encoded]
        access = KubeadmCredentials.of(*kubeadm) if kubeadm else None
        roster = self._roster.for_updates()
        return Credentials(encoded["ca"], encoded["crt"], encoded["key"], kubeadm=access, roster=roster)

    async def _interruptible[T](self, work: Coroutine[Any, Any, T]) -> T:
        task = asyncio.create_task(work)
        self._running.add(task)
        try:
            return await task
        finally:
            self._running.discard(task)


class Servicer(ProviderServicer):
    """The SDK's servicer, except that expected errors reach the user as plain messages without a traceback."""

    @override
    async def Configure(self, request: Any, context: Any) -> Any:
        """Store the provider configuration, and check a destroy. The SDK does not pass on the provider's URN."""
        if log := find_log(stack_of(request.urn)):
            run_log.start("provider", lambda: log)
        response = await _plain_errors(super().Configure(request, context), context)
        try:
            await cast(Plugin, self._provider).prepare_destroy(request.urn, request.id)
        except OperationError as error:  # Pulumi puts three URNs before the message.
            run_log.log_error(str(error))
            await context.abort(grpc.StatusCode.UNKNOWN, address_hints_for(request.urn, f"\n{error}"))
        return response

    @override
    async def Check(self, request: Any, context: Any) -> Any:
        """Validate the inputs, and copy them to the response as they are, which saves encoding them again."""
        request.ClearField("olds")
        response = await _plain_errors(super().Check(request, context), context, request.urn)
        response.inputs.CopyFrom(request.news)
        return response

    @override
    async def Diff(self, request: Any, context: Any) -> Any:
        """Compare the inputs with the state. Its outputs can still name a hold that an earlier update has ended."""
        state, last_inputs = request.olds.fields, request.old_inputs.fields
        if HELD in state and HELD in last_inputs:
            state[HELD].CopyFrom(last_inputs[HELD])
        elif HELD in state:
            del state[HELD]
        return await _plain_errors(super().Diff(request, context), context, request.urn)

    @override
    async def Create(self, request: Any, context: Any) -> Any:
        return await _plain_errors(super().Create(request, context), context, request.urn)

    @override
    async def Update(self, request: Any, context: Any) -> Any:
        return await _plain_errors(super().Update(request, context), context, request.urn)

    @override
    async def Read(self, request: Any, context: Any) -> Any:
        return await _plain_errors(super().Read(request, context), context, request.urn)

    @override
    async def Delete(self, request: Any, context: Any) -> Any:
        """Delete a resource using its latest inputs. Its outputs have the settings from its last real change."""
        for name, value in request.old_inputs.fields.items():
            request.properties.fields[name].CopyFrom(value)
        return await _plain_errors(super().Delete(request, context), context, request.urn)


async def _plain_errors[T](response: Awaitable[T], context: Any, urn: str = "") -> T:
    try:
        return await response
    except asyncio.CancelledError:
        _log_failure(urn, "interrupted")
        await context.abort(grpc.StatusCode.CANCELLED, "interrupted; run the same command again to resume")
        raise
    except Exception as error:
        # The SDK's servicer wraps every exception in one whose message is a traceback.
        cause = error.__context__ or error
        if not isinstance(cause, OperationError):
            _log_failure(urn, f"internal error: {type(cause).__name__}")  # its text may quote a secret
            if (masked := mask(str(error))) != str(error):
                await context.abort(grpc.StatusCode.UNKNOWN, masked)
            raise
        _log_failure(urn, str(cause))
        await context.abort(grpc.StatusCode.UNKNOWN, address_hints_for(urn, str(cause)))
        raise


def _log_failure(urn: str, message: str) -> None:
    subject = f"{urn_type(urn).rpartition(':')[2]} {urn_name(urn)}: " if urn else ""
    run_log.log_error(f"{subject}{message}")


def main(arguments: Sequence[str]) -> None:
    """Serve the provider until Pulumi stops it or exits."""
    address = engine_address(arguments)
    plugin = Plugin(EngineLog(address))
    asyncio.run(serve_plugin(Servicer([], "", plugin, address), on_stop=plugin.cancel))

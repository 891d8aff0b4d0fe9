"""Serve a fake provider as a Pulumi plugin, over Pulumi's gRPC protocol.

Every failure becomes a one-line error.
"""

import asyncio
import contextlib
import json
import sys
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, override

import grpc
from google.protobuf import empty_pb2
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime.proto import plugin_pb2, provider_pb2_grpc, status_pb2
from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.engine.plugin.process import EngineLog, engine_address, serve_plugin
from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers import terraform, values
from talos_stacks.simulator.fake_providers.resource import (
    PartialCreateError,
    Provider,
    ProviderError,
    Resource,
    warn_with,
)
from talos_stacks.simulator.fake_providers.schema import Failure, Property, Scalar, check_properties, mark_secrets
from talos_stacks.simulator.fake_providers.values import (
    UNKNOWN,
    Properties,
    changed_properties,
    decode,
    encode,
    without_nulls,
)
from talos_stacks.state import urn_name, urn_type

Context = grpc.aio.ServicerContext[Any, Any]

#: The keys that Pulumi adds to the provider's own.
_PULUMI_KEYS = frozenset({"version", "pluginDownloadURL", "pluginChecksums", "__internal"})

_ACTUAL = "__actual"
"""After a failed update, the output with the values that the platform still has. It replaces the platform's API,
from which a real provider reads them in a refresh and at the end of each update."""

Log = Callable[[str, str], Awaitable[None]]


class InitError(ProviderError):
    """A failure after which Pulumi stores the resource's ``outputs``, with the message in ``initErrors``.

    The source is ``initializationError`` in pulumi-terraform-bridge, pkg/tfbridge/provider.go.
    """

    def __init__(self, message: str, resource_id: str, outputs: Struct) -> None:
        super().__init__(message)
        self.status = status_pb2.Status(code=grpc.StatusCode.UNKNOWN.value[0], message=message)
        detail = proto.ErrorResourceInitFailed(id=resource_id, properties=outputs, reasons=[message])
        self.status.details.add().Pack(detail)


class Call:
    """The context manager for one call. It turns an exception into a gRPC status."""

    def __init__(self, context: Context) -> None:
        self._context = context

    async def __aenter__(self) -> None:
        pass

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        """Report an unexpected exception by type and location only, since its text could contain a secret."""
        if isinstance(error, InitError):
            self._context.set_trailing_metadata((("grpc-status-details-bin", error.status.SerializeToString()),))
        if isinstance(error, ProviderError):
            await self._context.abort(grpc.StatusCode.UNKNOWN, str(error))
        if isinstance(error, Exception) and not isinstance(error, grpc.aio.AbortError):
            frame = traceback.extract_tb(error.__traceback__)[-1]
            location = f"{frame.filename.rsplit('/', 1)[-1]}:{frame.lineno}"
            message = f"the fake provider failed: {type(error).__name__} at {location}"
            with contextlib.suppress(control.ControlError):
                await asyncio.to_thread(control.call, "defect", what=message)
            await self._context.abort(grpc.StatusCode.INTERNAL, message)


def _plain_configuration(declared: Mapping[str, Property], config: Properties) -> Properties:
    """Return ``config`` without Pulumi's own keys and with JSON text parsed. Invalid JSON is left unchanged."""
    plain: Properties = {}
    for name, value in config.items():
        if name in _PULUMI_KEYS:
            continue
        expected = declared.get(name)
        if expected is not None and expected.type != Scalar("string") and isinstance(value, str):
            with contextlib.suppress(ValueError):
                value = json.loads(value)
        plain[name] = value
    return plain


def _diff_response(state: Properties, planned: Properties, replaced: Collection[str]) -> proto.DiffResponse:
    """Build a Diff response. Like the Talos provider, it leaves the detailed diff to Pulumi."""
    names = changed_properties(state, planned)
    kind = proto.DiffResponse.DIFF_SOME if names else proto.DiffResponse.DIFF_NONE
    return proto.DiffResponse(changes=kind, diffs=names, replaces=list(replaced))


def _with_defaults(resource: Resource, properties: Properties) -> Properties:
    """Return a configuration or a state with the defaults that Terraform applies."""
    result: Properties = terraform.with_scalar_defaults(properties, {**resource.defaults, **resource.plan_defaults})
    return result


def _configuration(resource: Resource, inputs: Properties) -> Properties:
    """Return checked inputs as the provider's code sees them."""
    return _with_defaults(resource, without_nulls(terraform.without_marks(inputs)))


def _stored_state(resource: Resource, outputs: Struct) -> Properties:
    """Return the state in a resource's outputs. That of an earlier release of the lab may lack defaults."""
    return _with_defaults(resource, {name: value for name, value in decode(outputs).items() if name[:2] != "__"})


def _actual_state(resource: Resource, outputs: Struct) -> Properties:
    """Return the state without the values that a failed update left in it."""
    return decode(outputs).get(_ACTUAL) or _stored_state(resource, outputs)


async def _plan_update(
    resource: Resource, request: proto.DiffRequest | proto.UpdateRequest
) -> tuple[Properties, Properties, Properties]:
    """Return the state of an existing resource, its new configuration, and the state after applying that."""
    state, inputs = _stored_state(resource, request.olds), _configuration(resource, decode(request.news))
    if not resource.uses_plugin_sdk:
        inputs = terraform.with_ignored(inputs, state, request.ignoreChanges)
        return state, inputs, await resource.plan(state, inputs)
    only_outputs = resource.schema.outputs.keys() - resource.schema.inputs.keys()
    inputs = terraform.with_computed(inputs, state, {*resource.optional_computed, *only_outputs})
    inputs = without_nulls(terraform.with_ignored(inputs, state, request.ignoreChanges))
    planned = await resource.plan(state, inputs)
    # An import leaves an attribute null if the provider does not read it. Then even a default of false is a change.
    filled = {name: planned[name] for name in resource.plan_defaults if state.get(name, "") is None and name in planned}
    return state, inputs, terraform.with_stored_zeros(planned, state) | filled


def _refreshed_inputs(resource: Resource, inputs: Properties, before: Properties, now: Properties) -> Properties:
    """Return the inputs with the drift that a refresh found."""
    if resource.uses_plugin_sdk:
        unhashed = {name: inputs[name] for name in resource.hashed if name in inputs}
        refreshed: Properties = terraform.refreshed_inputs(inputs, now | unhashed)
        return refreshed
    result = dict(inputs)
    for name in inputs.keys() & now.keys():
        if now[name] != before.get(name) or now[name] == values.normalized(inputs[name]):
            result[name] = now[name]
    return result


def _imported_inputs(resource: Resource, state: Properties) -> Properties:
    """Return the inputs of an imported resource."""
    if resource.uses_plugin_sdk:
        inputs = terraform.imported_inputs(
            resource.schema.inputs, {**resource.defaults, **resource.plan_defaults}, state
        )
        return resource.adjust_imported_inputs(inputs, state)
    return {name: state[name] for name in resource.schema.inputs if state.get(name) is not None}


class Servicer(provider_pb2_grpc.ResourceProviderServicer):
    """Translates Pulumi's calls into calls of one fake provider."""

    def __init__(self, provider: Provider, log: Log, log_error: Log | None = None) -> None:
        """``log`` takes a URN and a warning for the user, and ``log_error`` a URN and an error."""
        self._provider = provider
        self._log = log
        self._log_error = log_error

    @asynccontextmanager
    async def _logging_errors(self, urn: str) -> AsyncIterator[None]:
        """Log an error with its summary last, as pkg/pf/tfbridge/provider_diagnostics.go in the bridge does."""
        try:
            yield
        except ProviderError as error:
            summary, _, detail = str(error).partition(": ")
            if detail and self._provider.logs_errors and self._log_error:
                await self._log_error(urn, f"[ERROR] {detail}: {summary}")
            raise

    def _resource(self, urn: str) -> Resource:
        warn_with(partial(self._log, urn))
        token = urn_type(urn)
        resource = self._provider.resources.get(token)
        if resource is None:
            known = ", ".join(sorted(self._provider.resources))
            raise ProviderError(f"{token} is not simulated; the lab supports {known}")
        return resource

    @override
    async def Check(self, request: proto.CheckRequest, context: Context) -> proto.CheckResponse:
        async with Call(context):
            resource = self._resource(request.urn)
            inputs, declared = decode(request.news), resource.schema.inputs
            failures = check_properties(declared, terraform.without_marks(inputs))
            if resource.uses_plugin_sdk:
                inputs = terraform.with_defaults(declared, resource.defaults, decode(request.olds), inputs)
            else:
                inputs = without_nulls(inputs)
            failures = failures or resource.check(urn_name(request.urn), _configuration(resource, inputs))
            return proto.CheckResponse(
                inputs=encode(mark_secrets(resource.schema.inputs, inputs)), failures=_failures(failures)
            )

    @override
    async def Diff(self, request: proto.DiffRequest, context: Context) -> proto.DiffResponse:
        async with Call(context):
            resource = self._resource(request.urn)
            state, inputs, planned = await _plan_update(resource, request)
            replaced = resource.replacements(state, planned, changed_properties(state, planned))
            response = _diff_response(state, planned, replaced)
            response.deleteBeforeReplace = bool(replaced and resource.is_autonamed and "name" in inputs)
            return response

    @override
    async def Create(self, request: proto.CreateRequest, context: Context) -> proto.CreateResponse:
        async with Call(context):
            resource = self._resource(request.urn)
            inputs = _configuration(resource, decode(request.properties))
            planned = await resource.plan(None, inputs)
            if request.preview:
                return proto.CreateResponse(properties=_outputs(resource, {**planned, "id": UNKNOWN}))
            try:
                async with self._logging_errors(request.urn):
                    resource_id, state = await resource.create(planned, inputs)
            except PartialCreateError as error:
                outputs = _partial_outputs(resource, error.resource_id, error.state)
                raise InitError(f"creating {request.urn}: {error}", error.resource_id, outputs) from error
            state = {**state, "id": state.get("id", resource_id), **_meta(resource)}
            return proto.CreateResponse(id=resource_id, properties=_outputs(resource, state))

    @override
    async def Read(self, request: proto.ReadRequest, context: Context) -> proto.ReadResponse:
        """Refresh a resource, or import one when no state is given."""
        async with Call(context):
            resource = self._resource(request.urn)
            resource_id, before = request.id, _stored_state(resource, request.properties)
            state: Properties | None
            if decode(request.properties):
                state = await resource.read(resource_id, _actual_state(resource, request.properties))
                inputs = _refreshed_inputs(resource, decode(request.inputs), before, state or {})
            else:
                resource_id, state = await resource.import_resource(resource_id)
                state = _with_defaults(resource, state)
                inputs = _imported_inputs(resource, state)
            if state is None:
                return proto.ReadResponse()
            state = {**state, "id": resource_id, **_meta(resource)}
            return proto.ReadResponse(
                id=resource_id,
                properties=_outputs(resource, state),
                inputs=encode(mark_secrets(resource.schema.inputs, inputs)),
            )

    @override
    async def Update(self, request: proto.UpdateRequest, context: Context) -> proto.UpdateResponse:
        async with Call(context):
            resource = self._resource(request.urn)
            _, inputs, planned = await _plan_update(resource, request)
            if not request.preview:
                async with self._logging_errors(request.urn):
                    planned = await _update(resource, request, planned, inputs)
            planned = {**planned, "id": planned.get("id", request.id), **_meta(resource)}
            return proto.UpdateResponse(properties=_outputs(resource, planned))

    @override
    async def Delete(self, request: proto.DeleteRequest, context: Context) -> empty_pb2.Empty:
        async with Call(context), self._logging_errors(request.urn):
            resource = self._resource(request.urn)
            await resource.delete(request.id, _stored_state(resource, request.properties))
            return empty_pb2.Empty()

    @override
    async def Invoke(self, request: proto.InvokeRequest, context: Context) -> proto.InvokeResponse:
        async with Call(context):
            if request.tok not in self._provider.functions:
                raise ProviderError(f"{request.tok} is not simulated")
            result = self._provider.functions[request.tok](without_nulls(decode(request.args)))
            result = await result if isinstance(result, Awaitable) else result
            response = proto.InvokeResponse()
            getattr(response, "return").CopyFrom(encode(result))
            return response

    @override
    async def CheckConfig(self, request: proto.CheckRequest, context: Context) -> proto.CheckResponse:
        async with Call(context):
            config = without_nulls(decode(request.news))
            plain = _plain_configuration(self._provider.configuration, config)
            failures = check_properties(self._provider.configuration, plain)
            failures = failures or self._provider.check_configuration(plain)
            marked = mark_secrets(self._provider.configuration, config)
            return proto.CheckResponse(inputs=encode(marked), failures=_failures(failures))

    @override
    async def DiffConfig(self, request: proto.DiffRequest, context: Context) -> proto.DiffResponse:
        """Compare provider configurations. A change never replaces resources."""
        return _diff_response(decode(request.olds), decode(request.news), ())

    @override
    async def Configure(self, request: proto.ConfigureRequest, context: Context) -> proto.ConfigureResponse:
        async with Call(context):
            config = without_nulls(decode(request.args))
            await self._provider.configure(_plain_configuration(self._provider.configuration, config))
            return proto.ConfigureResponse(supportsPreview=True)

    @override
    async def Handshake(
        self, request: proto.ProviderHandshakeRequest, context: Context
    ) -> proto.ProviderHandshakeResponse:
        """Accept only plain values: no secrets and no resource references."""
        return proto.ProviderHandshakeResponse()

    @override
    async def GetPluginInfo(self, request: empty_pb2.Empty, context: Context) -> plugin_pb2.PluginInfo:
        """Return the plugin version that the installed SDK requires."""
        return plugin_pb2.PluginInfo(version=self._provider.version)

    @override
    async def GetSchema(self, request: proto.GetSchemaRequest, context: Context) -> proto.GetSchemaResponse:
        """Return only the name and version. The SDK has the rest of the schema."""
        name, version = self._provider.name, self._provider.version
        return proto.GetSchemaResponse(schema=f'{{"name": "{name}", "version": "{version}"}}')

    @override
    async def Cancel(self, request: empty_pb2.Empty, context: Context) -> empty_pb2.Empty:
        """Do nothing, like both kinds of Pulumi's Terraform bridge. Pulumi then waits for the running calls."""
        return empty_pb2.Empty()


async def _update(
    resource: Resource, request: proto.UpdateRequest, planned: Properties, inputs: Properties
) -> Properties:
    """Apply what differs from the stored outputs. A change that failed before is not among it."""
    stored, actual = _stored_state(resource, request.olds), _actual_state(resource, request.olds)
    skipped = set(changed_properties(actual, stored)) - set(changed_properties(stored, planned))
    sent = {name: value for name, value in planned.items() if name not in skipped}
    sent |= {name: actual[name] for name in skipped if name in actual}
    try:
        return await resource.update(request.id, actual, sent, inputs)
    except ProviderError as error:
        if not resource.uses_plugin_sdk:
            raise
        remembered = {_ACTUAL: mark_secrets(resource.schema.outputs, actual)}
        outputs = _partial_outputs(resource, request.id, planned | remembered)
        raise InitError(f"updating {request.urn}: {error}", request.id, outputs) from error


def _partial_outputs(resource: Resource, resource_id: str, state: Properties) -> Struct:
    known = {name: value for name, value in state.items() if not values.has_unknown(value)}
    return _outputs(resource, {**known, "id": resource_id, **_meta(resource)})


def _meta(resource: Resource) -> Properties:
    return {"__meta": f'{{"schema_version":"{resource.schema_version}"}}'} if resource.schema_version else {}


def _outputs(resource: Resource, state: Properties) -> Struct:
    return encode(mark_secrets(resource.schema.outputs, state))


def _failures(failures: list[Failure]) -> list[proto.CheckFailure]:
    return [proto.CheckFailure(property=failure.property, reason=failure.reason) for failure in failures]


def main(provider: Provider) -> None:
    """Serve ``provider`` until Pulumi stops it or exits."""
    log = EngineLog(engine_address(sys.argv[1:]))
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(serve_plugin(Servicer(provider, log.warn, log.error)))

"""The part of Pulumi's engine that plans and runs the steps of a platform's resources.

It follows pkg/resource/deploy/step_generator.go of Pulumi 3.274.1. All other resources stay mocked, so no Talos node is
contacted. Only the hooks in components/nodes run, and ``protect`` is not enforced.
"""

import contextlib
import copy
import re
import threading
from collections.abc import Collection
from datetime import UTC, datetime
from typing import Any, NamedTuple

from pulumi.runtime.proto import provider_pb2 as proto
from pulumi.runtime.proto import resource_pb2

from talos_stacks.simulator.fake_providers.values import UNKNOWN, decode, encode
from tests.components.callbacks import Resource as Resource
from tests.components.mocked import Mocks, RecordingMonitor, Request, state_entry
from tests.components.platforms.plugin import LocalPlugin, StepError
from tests.components.platforms.sites import Site
from tests.state_entries import resource_kind, resource_name

_GUARDS = ("guards", "hooks", "imports", "machine_plan")


class Step(NamedTuple):
    """A change to a platform resource. ``operation`` is create, import, update, replace or delete."""

    operation: str
    kind: str
    name: str


class Engine:
    """One preview or update. ``state`` is changed in place, step by step, so it is valid after a failure too."""

    def __init__(
        self,
        site: Site,
        plugin: LocalPlugin,
        state: dict[str, Resource],
        *,
        preview: bool,
        replace: Collection[str] = (),
    ) -> None:
        """``replace`` has the URNs that ``pulumi up --replace`` names."""
        self._targets = replace
        self.steps: list[Step] = []
        self._plugin, self._state, self._is_preview = plugin, state, preview
        self._hook_modules = tuple(f"talos_stacks.components.nodes.{name}" for name in (site.kind, *_GUARDS))
        self._obsolete = dict(state)
        """The resources to delete at the end: those that were replaced, or not registered."""
        self._replaced: set[str] = set()
        self._lock = threading.Lock()

    def monitor(self, mocks: Mocks) -> RecordingMonitor:
        """Return the resource monitor that passes the program's registrations to this engine."""
        engine = self

        class Monitor(RecordingMonitor):
            def RegisterResource(self, request: Request) -> Any:  # noqa: N802 - the gRPC method name
                response = super().RegisterResource(request)
                with engine._lock:
                    return engine._register(request, response)

            def RegisterResourceOutputs(self, request: Any) -> Any:  # noqa: N802 - the gRPC method name
                with engine._lock:
                    if request.urn in engine._state:
                        engine._state[request.urn] = engine._state[request.urn] | {"outputs": decode(request.outputs)}
                return super().RegisterResourceOutputs(request)  # type: ignore[no-untyped-call]

            def Invoke(self, request: Any) -> Any:  # noqa: N802 - the gRPC method name
                if not request.tok.startswith(f"{engine._plugin.package}:"):
                    return super().Invoke(request)  # type: ignore[no-untyped-call]
                return engine._invoke(request)  # without the lock, because a step's hook may call a function

        monitor = Monitor(mocks)
        self._hooks = monitor.hooks
        return monitor

    def configure_from_state(self) -> None:
        """Configure the provider for an operation that does not run the program."""
        for resource in self._state.values():
            self._configure_if_provider(resource)

    def delete_obsolete(self) -> None:
        """Delete what the program no longer registers, dependents first."""
        for urn, resource in reversed(self._obsolete.items()):
            if self._is_platform_resource(resource):
                self._delete(resource)
                self.steps += [] if urn in self._replaced else [_step("delete", resource)]
            if self._state.get(urn) is resource:
                del self._state[urn]

    def refresh(self) -> None:
        """Read every platform resource."""
        for urn, old in list(self._state.items()):
            if self._is_platform_resource(old):
                old_values = {"properties": encode(old["outputs"]), "inputs": encode(old["inputs"])}
                read = self._plugin.call("Read", proto.ReadRequest(id=old["id"], urn=urn, **old_values))
                old.pop("initErrors", None)
                old |= {"inputs": decode(read.inputs), "outputs": decode(read.properties)}
                if not read.id:
                    del self._state[urn]

    def _is_platform_resource(self, resource: Resource) -> bool:
        return bool(resource["type"].startswith(f"{self._plugin.package}:"))

    def _configure_if_provider(self, resource: Resource) -> None:
        if resource["type"] == f"pulumi:providers:{self._plugin.package}":
            self._plugin.call("Configure", proto.ConfigureRequest(args=encode(resource["inputs"])))

    def _invoke(self, request: Any) -> Any:
        try:
            result = self._plugin.call("Invoke", proto.InvokeRequest(tok=request.tok, args=request.args))
        except StepError as error:
            return resource_pb2.ResourceInvokeResponse(failures=[proto.CheckFailure(reason=str(error))])
        return resource_pb2.ResourceInvokeResponse(**{"return": getattr(result, "return")})

    def _register(self, request: Request, mocked: Any) -> Any:
        new = state_entry(request, mocked)
        aliases = (mocked.urn.removesuffix(request.name) + alias.spec.name for alias in request.aliases)
        old = next((self._state[urn] for urn in (mocked.urn, *aliases) if urn in self._state), None)
        if old:
            del self._obsolete[old["urn"]]
        self._configure_if_provider(new)
        if not self._is_platform_resource(new):
            if old and not request.custom:  # A component keeps its outputs until it registers others.
                new["outputs"] = old["outputs"]
            self._save(new, old)
            return mocked
        self._deploy(request, new, old)
        resource_id = "" if new["id"] is UNKNOWN else new["id"]
        return resource_pb2.RegisterResourceResponse(urn=new["urn"], id=resource_id, object=encode(new["outputs"]))

    def _deploy(self, request: Request, new: Resource, old: Resource | None) -> None:
        declared = new["inputs"]
        if old is None and request.importId:
            read = self._plugin.call("Read", proto.ReadRequest(id=request.importId, urn=new["urn"]))
            old = {**new, "id": read.id, "inputs": decode(read.inputs), "outputs": decode(read.properties)}
            self._save(old, None)
            self.steps.append(_step("import", new))
        if old is None:
            self.steps += [] if new["urn"] in self._replaced else [_step("create", new)]
            self._create(request, new, None)
            return
        new["created"] = old.get("created", "")
        new["inputs"] = self._check(new, _ignoring(request.ignoreChanges, old["inputs"], declared), old)
        diff = self._diff(old, new["inputs"], request.ignoreChanges)
        changed = {*diff.diffs, *(["#initerror"] if old.get("initErrors") else [])}
        triggers = old.get("replacementTrigger"), new["replacementTrigger"]
        is_triggered = None not in triggers and triggers[0] != triggers[1]
        forced = {*request.replaceOnChanges} & changed or {*request.replace_with} & self._replaced
        if diff.replaces or forced or is_triggered or new["urn"] in self._targets:
            self._mark_replaced(old)
            if request.deleteBeforeReplace if request.deleteBeforeReplaceDefined else diff.deleteBeforeReplace:
                self._delete_with_dependents(old)
            # Like Pulumi, a replacement gets the ignored properties as the program declares them.
            self._create(request, new | {"inputs": declared}, self._state.get(old["urn"]))
            new |= self._state[new["urn"]]
        elif diff.changes == proto.DiffResponse.DIFF_SOME or old.get("initErrors"):
            self._update(request, new, old)
        else:
            new |= {"id": old["id"], "outputs": old["outputs"]}
            self._save(new, old)

    def _check(self, resource: Resource, inputs: dict[str, Any], old: Resource | None = None) -> dict[str, Any]:
        values = {"olds": encode(old["inputs"] if old else {}), "news": encode(inputs)}
        checked = self._plugin.call("Check", proto.CheckRequest(urn=resource["urn"], **values))
        if checked.failures:
            raise StepError("; ".join(failure.reason for failure in checked.failures))
        return decode(checked.inputs)

    def _diff(self, old: Resource, inputs: dict[str, Any], ignored: Collection[str] = ()) -> Any:
        values = {"olds": encode(old["outputs"]), "old_inputs": encode(old["inputs"]), "news": encode(inputs)}
        return self._plugin.call(
            "Diff", proto.DiffRequest(id=old["id"], urn=old["urn"], ignoreChanges=ignored, **values)
        )

    def _create(self, request: Request, new: Resource, old: Resource | None) -> None:
        new["inputs"], new["created"] = self._check(new, new["inputs"]), datetime.now(UTC).isoformat()
        self._run_hooks(request.hooks.before_create, new, None)
        create = proto.CreateRequest(urn=new["urn"], properties=encode(new["inputs"]), preview=self._is_preview)
        try:
            created = self._apply("Create", create, new, old)
        except StepError as error:
            self._run_error_hooks(request.hooks.on_error, new, "create", error)
            raise
        new |= {"id": created.id or UNKNOWN, "outputs": decode(created.properties)}
        self._save(new, old)
        if old:
            self._obsolete[old["urn"]] = old
        self._run_hooks(request.hooks.after_create, new, None)

    def _update(self, request: Request, new: Resource, old: Resource) -> None:
        new["id"] = old["id"]
        self.steps.append(_step("update", new))
        self._run_hooks(request.hooks.before_update, new, old)
        values = {"olds": encode(old["outputs"]), "old_inputs": encode(old["inputs"]), "news": encode(new["inputs"])}
        update = proto.UpdateRequest(id=old["id"], urn=new["urn"], preview=self._is_preview, **values)
        update.ignoreChanges.extend(request.ignoreChanges)
        try:
            new["outputs"] = decode(self._apply("Update", update, new | {"inputs": old["inputs"]}, old).properties)
        except StepError as error:
            self._run_error_hooks(request.hooks.on_error, new, "update", error)
            raise
        self._save(new, old)
        self._run_hooks(request.hooks.after_update, new, old)

    def _apply(self, method: str, request: Any, failed: Resource, old: Resource | None) -> Any:
        """Create or update a resource. A partial failure stores ``failed`` with the provider's outputs and reasons."""
        try:
            return self._plugin.call(method, request)
        except StepError as error:
            if partial := error.partial:
                values = {"id": partial.id, "outputs": decode(partial.properties), "initErrors": list(partial.reasons)}
                self._save(failed | values, old)
            raise

    def _delete_with_dependents(self, old: Resource) -> None:
        """Delete a resource, after those that must be replaced when its outputs change."""
        for other in list(self._state.values()):
            inputs = {name: UNKNOWN for name, urns in other["propertyDependencies"].items() if old["urn"] in urns}
            is_dependent = inputs and other["urn"] in self._state and self._is_platform_resource(other)
            if is_dependent and self._diff(other, other["inputs"] | inputs, other["ignoreChanges"]).replaces:
                self._mark_replaced(other)
                self._delete_with_dependents(other)
        self._delete(old)
        del self._state[old["urn"]]
        self._obsolete.pop(old["urn"], None)

    def _delete(self, old: Resource) -> None:
        if not self._is_preview and not old["retainOnDelete"]:
            delete = proto.DeleteRequest(id=old["id"], urn=old["urn"], properties=encode(old["outputs"]))
            self._plugin.call("Delete", delete)

    def _mark_replaced(self, old: Resource) -> None:
        self._replaced.add(old["urn"])
        self.steps.append(_step("replace", old))

    def _save(self, new: Resource, old: Resource | None) -> None:
        """Store a resource after those that it depends on."""
        self._state.pop((old or new)["urn"], None)
        self._state[new["urn"]] = new

    def _run_hooks(self, names: Any, new: Resource, old: Resource | None) -> None:
        for hook in self._hooks_of_platform(names):
            if not self._is_preview or (hook.opts and hook.opts.on_dry_run):
                self._hooks.call(hook.name, new, old)

    def _run_error_hooks(self, names: Any, new: Resource, operation: str, error: StepError) -> None:
        for hook in self._hooks_of_platform(names):
            self._hooks.call_on_error(hook.name, new, operation, error)

    def _hooks_of_platform(self, names: Any) -> list[Any]:
        return [
            hook
            for hook in (self._hooks.by_name[name] for name in names)
            if getattr(hook.callback, "func", hook.callback).__module__.startswith(self._hook_modules)
        ]


def _step(operation: str, resource: Resource) -> Step:
    return Step(operation, resource_kind(resource), resource_name(resource))


def _ignoring(paths: Any, old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    """Return the new inputs with the old value at each path, such as ``disks[0].ssd``, whose parent both have."""
    if "*" in paths:
        return copy.deepcopy(old)
    new = copy.deepcopy(new, {id(UNKNOWN): UNKNOWN})
    for path in paths:
        *parents, key = (int(step) if step.isdigit() else step for step in re.findall(r"\w+", path))
        source: Any = old
        target: Any = new
        with contextlib.suppress(LookupError, TypeError):
            for step in parents:
                source, target = source[step], target[step]
            if isinstance(key, int) or key in source:
                target[key] = source[key]
            else:
                del target[key]
    return new

"""Apply the objects of the manifests with server-side apply, except those that another tool has taken over."""

import asyncio
import base64
import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, ownership
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference, Resource
from talos_stacks.clients.kubernetes.ownership import deploying_tool, external_owner
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.machine_config import describe_manifest, name_of
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.manifest_status import is_built_in
from talos_stacks.lifecycle.health.polling import NO_RETRY, WaitOptions, all_of
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

HANDOVER = "docs/how-to/manifests.md#hand-over-to-gitops"
_SHARED_KINDS = ("Namespace", "CustomResourceDefinition")
"""Another tool may manage these for its own workloads, while the rest of their manifest stays with the stack."""
_CONCURRENCY = 16
_MAX_NAMES = 5


@dataclass(frozen=True)
class DesiredObject:
    """An object to apply.

    ``manifest`` is empty if it is in none. ``resource`` is None if the API server does not know its kind.
    """

    manifest: str
    reference: Reference
    resource: Resource | None
    object: Object = field(repr=False)


@dataclass(frozen=True)
class Takeover:
    """A manifest whose objects other tools deploy, and those of its objects that do not exist."""

    manifest: str
    tools: tuple[str, ...]
    missing: tuple[Reference, ...]

    def describe(self, display_name: str) -> str:
        """Return the line that the update, the preview and `status` show."""
        effect = "`up` creates none of its objects"
        if self.missing:
            effect = f"`up` does not create the missing {join_names(map(str, self.missing), limit=_MAX_NAMES)}"
        return (
            f"{display_name} is taken over by {join_names(self.tools)}, so {effect};"
            f" Talos still can, until you complete the handover ({HANDOVER})"
        )


async def find_takeovers(
    objects: Objects, desired: Iterable[DesiredObject], on_read: Callable[[Reference, Object], object] = lambda *_: None
) -> list[Takeover]:
    """Return the manifests that are taken over. Raises KubernetesError if the API server is unreachable.

    ``on_read`` gets each object that exists.
    """
    slots = asyncio.Semaphore(_CONCURRENCY)
    tools: defaultdict[str, dict[Reference, str]] = defaultdict(dict)
    missing: set[Reference] = set()

    async def read(item: DesiredObject) -> None:
        reference, resource = item.reference, item.resource
        try:
            async with slots:
                live = await objects.get(resource.path(reference.namespace, reference.name)) if resource else None
        except KubernetesError as error:
            if error.status is None:
                raise
            return  # The apply reports this. It must go on, because another object may repair a failing webhook.
        if live is None:
            missing.add(reference)
        else:
            on_read(reference, live)
            tools[item.manifest][reference] = deploying_tool(live, item.object)

    items = [item for item in desired if item.manifest]
    await all_of(map(read, items))
    takeovers = []
    for manifest, existing in sorted(tools.items()):
        own = [tool for reference, tool in existing.items() if reference.kind not in _SHARED_KINDS]
        if names := set(own or existing.values()) - {""}:
            absent = tuple(item.reference for item in items if item.manifest == manifest and item.reference in missing)
            takeovers.append(Takeover(manifest, tuple(sorted(names)), absent))
    return takeovers


_WEBHOOK = re.compile(r'webhook "([^"]+)"')
_IMMUTABLE = ("immutable", "cannot change", "may not change", "updates to")


def is_immutable_error(error: KubernetesError) -> bool:
    return any(phrase in cause.message for cause in error.causes for phrase in _IMMUTABLE)


def describe_rejection(error: KubernetesError) -> str:
    if error.status is None:
        return str(error)
    if webhook := _WEBHOOK.search(error.message):
        return f"the webhook {webhook[1]} {'does not respond' if error.is_transient else 'rejects the object'}"
    if error.schema_errors:
        return "; ".join(error.schema_errors)
    fields = ", ".join(dict.fromkeys(cause.field for cause in error.causes if cause.field))
    if fields and is_immutable_error(error):
        return f"{fields} is immutable"
    if error.status == HTTPStatus.NOT_FOUND:
        return "its namespace does not exist"
    return f"Kubernetes rejects {fields or 'the object'} ({error.reason or error.status})"


CORRECT = "correct the manifest or revert the change"
_MANUAL = "docs/how-to/manifests.md#if-kubernetes-rejects-an-object"
_STORED_AS = "talos-stacks.dev/stored-as"
_DEFINITION = ("apiextensions.k8s.io", "CustomResourceDefinition")

_PODS = "its pods stop until then, and lose their emptyDir volumes"
_KEYS = "keys that the stack does not set are lost"
_PERMISSIONS = "its subjects lack these permissions until then"
_COST_OF_RECREATING = {
    ("", "ConfigMap"): _KEYS,
    ("", "Secret"): _KEYS,
    ("", "Service"): "it can get new addresses, and a cloud deletes its load balancer",
    ("apps", "DaemonSet"): _PODS,
    ("apps", "Deployment"): _PODS,
    ("batch", "Job"): "it runs again, and its old pods and their logs are lost",
    ("networking.k8s.io", "IngressClass"): "its Ingresses are not served until then",
    ("node.k8s.io", "RuntimeClass"): "running pods stay",
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"): _PERMISSIONS,
    ("rbac.authorization.k8s.io", "RoleBinding"): _PERMISSIONS,
    ("scheduling.k8s.io", "PriorityClass"): "running pods stay",
    ("storage.k8s.io", "CSIDriver"): "existing volumes stay",
    ("storage.k8s.io", "StorageClass"): "existing volumes stay",
}
_COPY = "or add one with another name, and copy the data before you remove this one from the manifest"
_DELETED_WITH = {
    _DEFINITION: "every object of its kind",
    ("", "Namespace"): "everything in it",
    ("", "PersistentVolume"): "the volume's data",
    ("", "PersistentVolumeClaim"): "the volume's data",
}


def describe_fix(reference: Reference, error: KubernetesError, desired: Object, live: Object | None) -> str:
    """Return the fix for a rejected object. ``live`` is None if it does not exist, or if no field was rejected."""
    kind = (reference.group, reference.kind)
    if live is None:
        return CORRECT
    if kind == _DEFINITION and all(cause.field.startswith("status.storedVersions") for cause in error.causes):
        return _describe_migration(reference.name, desired, live)
    if not is_immutable_error(error):
        return CORRECT
    if kind in _COST_OF_RECREATING and not _has_ephemeral_claims(live):
        return (
            f"revert the change, or recreate the object: run `{_delete_command(reference)}`, then `up` again;"
            f" {_COST_OF_RECREATING[kind]}"
        )
    if kind == ("apps", "StatefulSet"):
        return (
            f"revert the change, or recreate the object: run `{_delete_command(reference)} --cascade=orphan`, which"
            f" keeps its pods and their claims, then `up` again ({_MANUAL})"
        )
    data = _DELETED_WITH.get(kind, "the data that it manages")
    alternative = "" if kind == _DEFINITION else f", {_COPY}"
    return f"revert the change{alternative}; do not delete the object, as that can delete {data} ({_MANUAL})"


def _has_ephemeral_claims(workload: Object) -> bool:
    """Return whether the pods of a workload own claims, which are deleted with them."""
    pod = workload.get("spec", {}).get("template", {}).get("spec", {})
    return any("ephemeral" in volume for volume in pod.get("volumes") or ())


def _delete_command(reference: Reference) -> str:
    resource = f"{reference.kind.lower()}.{reference.group}".removesuffix(".")
    namespace = ["-n", reference.namespace] if reference.namespace else []
    return shlex.join(["kubectl", *namespace, "delete", resource, reference.name])


def _storage_version(definition: Object) -> str:
    versions = definition["spec"]["versions"]
    return str(next((version for version in versions if version.get("storage")), versions[0])["name"])


def _describe_migration(name: str, desired: Object, live: Object) -> str:
    """Describe the storage migration for a CRD that drops a version in which objects may still be stored."""
    kept = [version["name"] for version in desired["spec"]["versions"]]
    dropped = [version for version in live["status"]["storedVersions"] if version not in kept]
    problem = (
        f"its objects may still be stored as {join_names(dropped)}, which the manifest drops, so they need a storage"
        " migration; do not delete the CRD, as that deletes every object of its kind"
    )
    storage = _storage_version(live)
    if storage not in kept:
        return (
            f"{problem}. First run `up` with a CRD that still has {storage} but stores {_storage_version(desired)},"
            f" such as that of a release in between. Then run `up` with this manifest, which prints the commands"
            f" ({_MANUAL})"
        )
    rewrite = f"kubectl annotate {name} --all --all-namespaces --overwrite {_STORED_AS}={storage}"
    status = shlex.quote(f'{{"status":{{"storedVersions":["{storage}"]}}}}')
    record = f"kubectl patch crd {name} --subresource status --type merge -p {status}"
    return (
        f"{problem}. Store each as {storage} with `{rewrite}`. Only if that reports no error, run `{record}`,"
        f" then `up` again ({_MANUAL})"
    )


_STAGES = {"Namespace": 0, "CustomResourceDefinition": 1, "ConfigMap": 2, "Secret": 2, "ServiceAccount": 2}
"""The apply order: kinds that other objects depend on come first."""
_LAST = 3
_REPLICAS = ".spec.replicas"
"""This field stays with whoever scales the workload, such as an autoscaler or `kubectl scale`."""


@dataclass
class Outcome:
    """The result of an apply. ``waiting`` has the temporary errors, and ``rejected`` the permanent ones."""

    changed: dict[Reference, str] = field(default_factory=dict)
    waiting: dict[Reference, str] = field(default_factory=dict)
    rejected: dict[Reference, str] = field(default_factory=dict)
    fixes: dict[Reference, str] = field(default_factory=dict)
    """The fix for each object that the API server has rejected."""
    not_found: set[Reference] = field(default_factory=set)
    """The rejected objects whose kind or namespace does not exist."""
    taken_over: dict[Reference, str] = field(default_factory=dict)
    """The skipped objects, each with the tool that has taken it over."""
    takeovers: list[Takeover] = field(default_factory=list)
    """The manifests whose missing objects were not created."""

    @property
    def actions(self) -> dict[Reference, str]:
        """Whether each changed object was ``created`` or ``updated``."""
        return {key: "created" if before == "is missing" else "updated" for key, before in self.changed.items()}

    def describe_rejections(self, name: Callable[[Reference], str] = str) -> str:
        """Return a line for each rejected object. Objects with the same fix share the line that follows them."""
        by_fix: defaultdict[str, list[str]] = defaultdict(list)
        for reference, reason in self.rejected.items():
            by_fix[self.fixes.get(reference, CORRECT)].append(f"{name(reference)}: {reason}")
        return "\n".join("\n".join([*lines, fix]) for fix, lines in by_fix.items())


class Applier:
    """Applies objects through one API server. A dry run only finds out what would change."""

    def __init__(self, client: Client, *, inventory_name: str = "", dry_run: bool = False) -> None:
        """Objects are annotated as part of the inventory ``inventory_name``."""
        self.objects = Objects(client)
        self._client = client
        self._inventory_name = inventory_name
        self._dry_run = dry_run

    async def resolve(
        self, manifests: Mapping[str, Sequence[Object]], skipped: Container[Reference] = ()
    ) -> dict[Reference, DesiredObject]:
        """Resolve all objects but ``skipped``, and return them in apply order. Of duplicates, the last one wins."""
        resolved: dict[Reference, DesiredObject] = {}
        for manifest, listed in manifests.items():
            for item in listed:
                reference, resource = await self.objects.locate(item)
                if reference not in skipped:
                    resolved[reference] = DesiredObject(manifest, reference, resource, item)
        return dict(sorted(resolved.items(), key=lambda pair: _STAGES.get(pair[0].kind, _LAST)))

    async def run(self, desired: Mapping[Reference, DesiredObject]) -> Outcome:
        """Apply all objects. Raises KubernetesError if the API server is unreachable."""
        read: dict[Reference, Object] = {}
        outcome = Outcome(takeovers=await find_takeovers(self.objects, desired.values(), read.__setitem__))
        removed = {reference for takeover in outcome.takeovers for reference in takeover.missing}
        new_kinds = {
            _defined_kind(item.object) for item in desired.values() if item.reference.kind == "CustomResourceDefinition"
        }
        new_groups = {group for item in desired.values() for group in _groups_of_operator(item.object)}
        for reference, item in desired.items():
            if reference in removed:
                continue
            resource = item.resource or (await self.objects.locate(item.object))[1]
            if resource is None:
                is_expected = (reference.group, reference.kind) in new_kinds or reference.group in new_groups
                errors = outcome.waiting if is_expected else outcome.rejected
                errors[reference] = f"Kubernetes has no kind {reference.kind} in {item.object.get('apiVersion')}"
                if reference in outcome.rejected:
                    outcome.not_found.add(reference)
                continue
            try:
                await self._apply_object(item, resource, outcome, read.get(reference))
            except KubernetesError as error:
                if error.status is None:
                    raise
                (outcome.waiting if error.is_transient else outcome.rejected)[reference] = describe_rejection(error)
                if error.status == HTTPStatus.NOT_FOUND:
                    outcome.not_found.add(reference)
                if not error.is_transient:
                    # Only an error that names fields is about the live object. Others may be those of reading it.
                    path = resource.path(reference.namespace, reference.name)
                    live = await self.objects.get(path) if error.causes else None
                    outcome.fixes[reference] = describe_fix(reference, error, item.object, live)
        return outcome

    async def _apply_object(
        self, desired: DesiredObject, resource: Resource, outcome: Outcome, before: Object | None
    ) -> None:
        """Apply one object. ``before`` is its state at the start of the run, if that is known."""
        reference = desired.reference
        path = resource.path(reference.namespace, reference.name)
        # A controller may have reacted to a change of this run. A dry run would report its work as drift, and the
        # conversion of the managers needs the latest resourceVersion.
        if before is None or outcome.changed or self._dry_run or ownership.upgrade_managed_fields(before) is not None:
            before = await self.objects.get(path)
        if before and (other := external_owner(before)):
            outcome.taken_over[reference] = other
            return
        body = self._request_body(desired, resource)
        try:
            await self._upgrade_managers(path, before)
            live = await self._apply(path, body)
            if await self._upgrade_managers(path, live):  # an object without managedFields only gets them on apply
                live = await self._apply(path, body)
        except _TakenOverError as error:
            outcome.taken_over[reference] = str(error)
            return
        if before is None or _content(before) != _content(live):
            outcome.changed[reference] = "is missing" if before is None else "differs"

    def _request_body(self, desired: DesiredObject, resource: Resource) -> dict[str, Any]:
        """Return the object to send, with its namespace and the inventory annotation."""
        metadata = {key: value for key, value in desired.object["metadata"].items() if value is not None}
        metadata.pop("namespace", None)
        if resource.namespaced:
            metadata["namespace"] = desired.reference.namespace
        if self._inventory_name:
            metadata["annotations"] = {
                **metadata.get("annotations", {}),
                ownership.INVENTORY_ANNOTATION: self._inventory_name,
            }
        return _encode_string_data({**desired.object, "metadata": metadata})

    async def _upgrade_managers(self, path: str, live: Object | None) -> bool:
        """Convert Talos's Update entries in managedFields to an Apply entry, and return whether there were any."""
        entries = None if live is None or self._dry_run else ownership.upgrade_managed_fields(live)
        if live is None or entries is None:
            return False
        # The resourceVersion makes a concurrent write fail this patch, so that it is retried.
        metadata = {"managedFields": entries, "resourceVersion": live["metadata"]["resourceVersion"]}
        await self._client.merge(path, {"metadata": metadata})
        return True

    async def _apply(self, path: str, desired: dict[str, Any]) -> Object:
        """Apply an object, leaving the replica count to its owner. Raises _TakenOverError for any other conflict."""
        try:
            return await self._client.apply(path, desired, ownership.TALOS, dry_run=self._dry_run)
        except KubernetesError as error:
            if not ownership.is_conflict(error):
                raise
            others = ownership.conflicts(error)
        if not others:
            return await self._client.apply(path, desired, ownership.TALOS, force=True, dry_run=self._dry_run)
        if {path_in_object for fields in others.values() for path_in_object in fields} != {_REPLICAS}:
            raise _TakenOverError(", ".join(sorted(others)))
        spec = {key: value for key, value in desired["spec"].items() if key != "replicas"}
        return await self._apply(path, {**desired, "spec": spec})


class _TakenOverError(Exception):
    """Another field manager owns fields that the apply would change. The message is its name."""


def _defined_kind(definition: Object) -> tuple[str, str]:
    spec = definition["spec"]
    return spec["group"], spec["names"]["kind"]


def _groups_of_operator(item: Object) -> set[str]:
    """Return the custom API groups in a ClusterRole that may create CRDs.

    An operator such as Cilium's defines its kinds only when it starts, so its chart has no CRDs.
    """
    rules = item.get("rules") if item.get("kind") == "ClusterRole" else None
    rules = [rule for rule in rules if isinstance(rule, dict)] if isinstance(rules, list) else []

    def listed(rule: Object, key: str) -> list[str]:
        return [str(value) for value in rule[key]] if isinstance(rule.get(key), list) else []

    on_definitions = (rule for rule in rules if "customresourcedefinitions" in listed(rule, "resources"))
    if not any({"create", "*"}.intersection(listed(rule, "verbs")) for rule in on_definitions):
        return set()
    groups = {group for rule in rules for group in listed(rule, "apiGroups")}
    return {group for group in groups if "." in group and not group.endswith(".k8s.io")}


def _encode_string_data(desired: dict[str, Any]) -> dict[str, Any]:
    """Move a Secret's stringData to data. Ownership of stringData is not tracked, so removed keys would stay."""
    if desired.get("kind") != "Secret" or not desired.get("stringData"):
        return desired
    texts = {key: base64.b64encode(str(value).encode()).decode() for key, value in desired["stringData"].items()}
    rest = {key: value for key, value in desired.items() if key != "stringData"}
    return {**rest, "data": {**(desired.get("data") or {}), **texts}}


def _content(live: Object) -> dict[str, Any]:
    """Return an object without its status, its change tracking metadata and the inventory annotation."""
    volatile = ("annotations", "generation", "managedFields", "resourceVersion")
    metadata = {key: value for key, value in live["metadata"].items() if key not in volatile}
    annotations = live["metadata"].get("annotations") or {}
    metadata["annotations"] = {
        key: value for key, value in annotations.items() if key != ownership.INVENTORY_ANNOTATION
    }
    return {key: value for key, value in live.items() if key not in ("metadata", "status")} | {"metadata": metadata}


_PROBE = WaitOptions(timeout=10, call_timeout=3, attempts=1, backoff=NO_RETRY)
UNCHECKED = "could not check whether another tool has taken over a manifest, because no control plane has answered"


async def describe_takeovers(
    control_planes: Sequence[NodeRef], credentials: Credentials, shown: Set[str] | None
) -> list[str]:
    """Return a line for each manifest that is taken over, or one that says that this is unknown.

    ``shown`` has the names of the stack's manifests that are no secrets; by default, all but URLs.
    """
    for node in control_planes:
        try:
            async with _PROBE.client_pool(credentials) as client_pool:
                return await _query(node, client_pool, shown)
        except NotReady, TalosError, CredentialsError, KubernetesError:
            continue
    return [UNCHECKED]


async def _query(node: NodeRef, client_pool: ClientPool, shown: Set[str] | None) -> list[str]:
    listed = await (await client_pool.client(node)).manifests()
    if not listed:
        return []
    applier = Applier(await ready_api(client_pool, [node], node, _PROBE))
    lines = []
    for takeover in await find_takeovers(applier.objects, (await applier.resolve(listed)).values()):
        name = describe_manifest(name_of(takeover.manifest), None if is_built_in(takeover.manifest) else shown)
        lines.append(takeover.describe(name))
    return lines

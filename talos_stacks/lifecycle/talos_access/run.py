"""Grant and revoke Talos API access in Kubernetes. Every retry starts from the live state."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, override

from talos_stacks.clients.kubernetes import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.objects import Object, Objects, find_contained_object
from talos_stacks.clients.talos import Credentials
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, Report, warn
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.kubernetes_node import operation_context, poll_api
from talos_stacks.lifecycle.talos_access.spec import TalosAccess
from talos_stacks.topology.talos_access import CONFIG_MAP, NAMESPACE, TALOS_ROLES, account_name

MANAGER = "talos-stacks"
_LABEL = "app.kubernetes.io/managed-by"
_RBAC = "rbac.authorization.k8s.io"


@dataclass(frozen=True)
class AccessObject:
    """An object in the namespace of ``talosAccess``, or that Namespace. ``content`` has its top-level fields."""

    api_version: str
    kind: str
    name: str
    content: Mapping[str, Any] = field(default_factory=dict)

    @override
    def __str__(self) -> str:
        """``RoleBinding talos-access/reader``."""
        return f"{self.kind} {self.name if self._is_namespace else f'{NAMESPACE}/{self.name}'}"

    @property
    def path(self) -> str:
        root = f"/apis/{self.api_version}" if "/" in self.api_version else f"/api/{self.api_version}"
        return f"{root}/namespaces/{NAMESPACE}{'' if self._is_namespace else f'/{self.kind.lower()}s/{self.name}'}"

    @property
    def manifest(self) -> dict[str, Any]:
        namespace = {} if self._is_namespace else {"namespace": NAMESPACE}
        metadata = {"name": self.name, **namespace, "labels": {_LABEL: MANAGER}}
        return {"apiVersion": self.api_version, "kind": self.kind, "metadata": metadata, **self.content}

    def difference(self, live: Object | None) -> str:
        """Describe how a live object differs, or return an empty string."""
        if live is None:
            return "is missing"
        is_same = is_managed(live) and all(live.get(key) == value for key, value in self.content.items())
        return "" if is_same else "differs"

    @property
    def _is_namespace(self) -> bool:
        return self.kind == "Namespace"


NAMESPACE_OBJECT = AccessObject("v1", "Namespace", NAMESPACE)


def is_managed(live: Object) -> bool:
    return bool((live["metadata"].get("labels") or {}).get(_LABEL) == MANAGER)


def config_map(access: TalosAccess) -> AccessObject:
    """Return the ConfigMap that `talos-stacks login` reads. Its lists are separated by spaces."""
    lists = {"endpoints": access.endpoints, "nodes": access.nodes, "roles": sorted(access.groups)}
    data = {"name": access.cluster, **{key: " ".join(entries) for key, entries in lists.items()}}
    return AccessObject("v1", "ConfigMap", CONFIG_MAP, {"data": data})


def permissions(role: str, groups: Sequence[str] = ()) -> tuple[AccessObject, AccessObject]:
    """Return the Role and the RoleBinding that let groups read the Secret of a Talos role, and the ConfigMap."""
    name = account_name(role)
    rules = [
        {"apiGroups": [""], "resources": [resource], "resourceNames": [readable], "verbs": ["get"]}
        for resource, readable in (("secrets", name), ("configmaps", CONFIG_MAP))
    ]
    binding = {
        "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": name},
        "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": group} for group in groups],
    }
    return (
        AccessObject(f"{_RBAC}/v1", "Role", name, {"rules": rules}),
        AccessObject(f"{_RBAC}/v1", "RoleBinding", name, binding),
    )


def service_account(role: str) -> AccessObject:
    """Return the object for which Talos keeps a talosconfig with one role in a Secret."""
    return AccessObject("talos.dev/v1alpha1", "ServiceAccount", account_name(role), {"spec": {"roles": [role]}})


def role_secret(role: str) -> AccessObject:
    return AccessObject("v1", "Secret", account_name(role))


Drift = dict[str, str]
"""What is not yet as it should be, by object."""
_HINT = f"see `kubectl describe serviceaccounts.talos.dev -n {NAMESPACE}`, then run `up` again to resume"


async def grant(access: TalosAccess, credentials: Credentials, report: Report) -> Drift:
    """Bring all objects up to date, and return what is left for the next update. Raises OperationError."""

    async def attempt(objects: _Objects) -> Drift | Unmet:
        pending = await objects.grant()
        if pending and access.waits:
            return Unmet(_describe(pending), _HINT, "Talos to issue the credentials of talosAccess")
        return pending

    pending = await _run(access, credentials, report, attempt)
    if pending:
        message = f"{_describe(pending)}; run `up` again once all control planes run their new config"
        report(progress.notice("", message))
    return pending


async def revoke(access: TalosAccess, credentials: Credentials, report: Report) -> None:
    """Delete all objects. Raises OperationError."""
    await _run(access, credentials, report, lambda objects: objects.revoke())


async def find_drift(access: TalosAccess, credentials: Credentials) -> Drift | Unknown:
    """Return what `grant` would change."""
    brief = replace(access, timeout=QUICK_PROBE.timeout)
    try:
        return await _run(brief, credentials, lambda _: None, lambda objects: objects.drift())
    except OperationError as error:
        return Unknown.from_error(error)


async def _run[T](
    access: TalosAccess, credentials: Credentials, report: Report, work: Callable[[_Objects], Awaitable[T | Unmet]]
) -> T:
    async def attempt(api: Client) -> T | Unmet:
        return await work(_Objects(api, access, report))

    async with operation_context(access.timeout, credentials, report) as (client_pool, wait_options):
        return await poll_api(client_pool, access.control_planes, access.control_planes[-1], wait_options, attempt)


class _Objects:
    """The objects of ``talosAccess`` on one API server. Methods raise KubernetesError."""

    def __init__(self, api: Client, access: TalosAccess, report: Report) -> None:
        self._api, self._access, self._report = api, access, report
        self._live = Objects(api)
        self._unused_roles = [role for role in TALOS_ROLES if role not in access.groups]

    async def grant(self) -> Drift:
        """Update the permissions first, so that a group loses its access even if Talos issues no credentials."""
        namespace = await self._live.get(NAMESPACE_OBJECT.path)
        if namespace and not is_managed(namespace):
            raise OperationError(
                f"the namespace {NAMESPACE} already exists, and whoever can read Secrets in it would get Talos roles;"
                " remove talosAccess, or move what you need to another namespace and then delete this one, which"
                " deletes everything in it"
            )
        if namespace and namespace["metadata"].get("deletionTimestamp"):
            return {str(NAMESPACE_OBJECT): "is still being deleted"}
        for item in self._built_in_objects():
            await self._apply(item)
        for role in self._unused_roles:
            await self._delete_role(role)
        accounts = {str(service_account(role)): await self._issue(role) for role in self._access.groups}
        return {name: problem for name, problem in accounts.items() if problem}

    async def revoke(self) -> None:
        for role in TALOS_ROLES:
            await self._delete_role(role)
        await self._delete(config_map(self._access))
        namespace = await self._live.get(NAMESPACE_OBJECT.path)
        if namespace and (inside := await find_contained_object(self._api, namespace)):
            warn(self._report, f"{NAMESPACE_OBJECT} was kept: it contains {inside}")
        else:
            await self._delete(NAMESPACE_OBJECT)

    async def drift(self) -> Drift:
        wanted = (*self._built_in_objects(), *map(service_account, self._access.groups))
        drift = {str(item): item.difference(await self._live.get(item.path)) for item in wanted}
        for role in self._unused_roles:  # a restored etcd snapshot can bring these back
            for item in (*permissions(role), service_account(role)):
                live = await self._live.get(item.path)
                drift[str(item)] = "is obsolete" if live and is_managed(live) else ""
        return {name: difference for name, difference in drift.items() if difference}

    def _built_in_objects(self) -> Iterator[AccessObject]:
        """Yield the objects whose kinds every API server knows."""
        yield NAMESPACE_OBJECT
        yield config_map(self._access)
        for role, groups in self._access.groups.items():
            yield from permissions(role, groups)

    async def _issue(self, role: str) -> str:
        """Apply a role's ServiceAccount. Return why it has no Secret yet, or an empty string."""
        try:
            live = await self._apply(service_account(role))
        except KubernetesError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return "cannot be created until Talos has added its CustomResourceDefinition"
        if reason := (live.get("status") or {}).get("failureReason"):
            return f"is rejected by Talos: {reason}"
        return "" if await self._live.get(role_secret(role).path) else "has no Secret yet"

    async def _apply(self, item: AccessObject) -> Object:
        """Force the apply, because a manual edit must not keep a group's access."""
        live = await self._live.get(item.path)
        if live is not None and not item.difference(live):
            return live
        applied = await self._api.apply(item.path, item.manifest, force=True)
        self._report(f"{item} was {'updated' if live else 'created'}")
        return applied

    async def _delete_role(self, role: str) -> None:
        for item in reversed(permissions(role)):
            await self._delete(item)
        secret = role_secret(role)
        if await self._delete(service_account(role)) and (live := await self._live.get(secret.path)):
            with unless_not_found():  # the garbage collector may be faster
                await self._api.delete(secret.path, live["metadata"]["uid"])

    async def _delete(self, item: AccessObject) -> bool:
        """Delete an object if this program created it, and return whether it did."""
        live = await self._live.get(item.path)
        if live is None or not is_managed(live) or live["metadata"].get("deletionTimestamp"):
            return False
        with unless_not_found():
            await self._api.delete(item.path, live["metadata"]["uid"])
        self._report(f"{item} was deleted")
        return True


def _describe(drift: Drift) -> str:
    return "; ".join(f"{name} {problem}" for name, problem in drift.items())

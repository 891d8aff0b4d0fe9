"""Grant and revoke Talos API access in Kubernetes. Every retry starts from the live state."""

from collections.abc import Awaitable, Callable, Iterator
from http import HTTPStatus
from typing import TypeVar

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.client import unless_not_found
from talos_stacks.clients.kubernetes.content import find_contained_object
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.talos import Credentials
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import Report
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.kubernetes_node import operation_context, poll_api
from talos_stacks.lifecycle.talos_access import objects
from talos_stacks.lifecycle.talos_access.objects import NAMESPACE_OBJECT, AccessObject, is_managed
from talos_stacks.lifecycle.talos_access.spec import TalosAccess
from talos_stacks.topology.talos_access import NAMESPACE, TALOS_ROLES

T = TypeVar("T")
Drift = dict[str, str]
"""What is not yet as it should be, by object."""
_HINT = f"see `kubectl describe serviceaccounts.talos.dev -n {NAMESPACE}`, then run `up` again to resume"


async def grant(access: TalosAccess, credentials: Credentials, report: Report) -> Drift:
    """Bring all objects up to date, and return what is left for the next update. Raises OperationError."""

    async def attempt(api: Client) -> Drift | Unmet:
        pending = await _Objects(api, access, report).grant()
        if pending and access.waits:
            return Unmet(_describe(pending), _HINT, "Talos to issue the credentials of talosAccess")
        return pending

    pending = await _run(access, credentials, report, attempt, access.timeout)
    if pending:
        report(
            progress.notice("", f"{_describe(pending)}; run `up` again once all control planes run their new config")
        )
    return pending


async def revoke(access: TalosAccess, credentials: Credentials, report: Report) -> None:
    """Delete all objects. Raises OperationError."""
    await _run(access, credentials, report, lambda api: _Objects(api, access, report).revoke(), access.timeout)


async def find_drift(access: TalosAccess, credentials: Credentials) -> Drift | Unknown:
    """Return what `grant` would change."""

    async def read(api: Client) -> Drift:
        return await _Objects(api, access, _ignore).drift()

    try:
        return await _run(access, credentials, _ignore, read, QUICK_PROBE.timeout)
    except OperationError as error:
        return Unknown.from_error(error)


async def _run(
    access: TalosAccess,
    credentials: Credentials,
    report: Report,
    work: Callable[[Client], Awaitable[T | Unmet]],
    timeout: float,
) -> T:
    async with operation_context(timeout, credentials, report) as (client_pool, wait_options):
        return await poll_api(client_pool, access.control_planes, access.control_planes[-1], wait_options, work)


class _Objects:
    """The objects of ``talosAccess`` on one API server. Methods raise KubernetesError."""

    def __init__(self, api: Client, access: TalosAccess, report: Report) -> None:
        self._api, self._access, self._report = api, access, report
        self._unused_roles = [role for role in TALOS_ROLES if role not in access.groups]

    async def grant(self) -> Drift:
        """Update the permissions first, so that a group loses its access even if Talos issues no credentials."""
        namespace = await self._get(NAMESPACE_OBJECT)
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
        accounts = {str(objects.service_account(role)): await self._issue(role) for role in self._access.groups}
        return {name: problem for name, problem in accounts.items() if problem}

    async def revoke(self) -> None:
        for role in TALOS_ROLES:
            await self._delete_role(role)
        await self._delete(objects.config_map(self._access))
        namespace = await self._get(NAMESPACE_OBJECT)
        if namespace and (inside := await find_contained_object(self._api, namespace)):
            self._report(f"{NAMESPACE_OBJECT} was kept: it contains {inside}")
        else:
            await self._delete(NAMESPACE_OBJECT)

    async def drift(self) -> Drift:
        wanted = (*self._built_in_objects(), *map(objects.service_account, self._access.groups))
        drift = {str(item): item.difference(await self._get(item)) for item in wanted}
        for role in self._unused_roles:  # a restored etcd snapshot can bring these back
            for item in (*objects.permissions(role), objects.service_account(role)):
                drift[str(item)] = "is obsolete" if (live := await self._get(item)) and is_managed(live) else ""
        return {name: difference for name, difference in drift.items() if difference}

    def _built_in_objects(self) -> Iterator[AccessObject]:
        """Yield the objects whose kinds every API server knows."""
        yield NAMESPACE_OBJECT
        yield objects.config_map(self._access)
        for role, groups in self._access.groups.items():
            yield from objects.permissions(role, groups)

    async def _issue(self, role: str) -> str:
        """Apply a role's ServiceAccount. Return why it has no Secret yet, or an empty string."""
        try:
            live = await self._apply(objects.service_account(role))
        except KubernetesError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return "cannot be created until Talos has added its CustomResourceDefinition"
        if reason := (live.get("status") or {}).get("failureReason"):
            return f"is rejected by Talos: {reason}"
        return "" if await self._get(objects.secret(role)) else "has no Secret yet"

    async def _apply(self, item: AccessObject) -> Object:
        """Force the apply, because a manual edit must not keep a group's access."""
        live = await self._get(item)
        if live is not None and not item.difference(live):
            return live
        applied = await self._api.apply(item.path, item.manifest, objects.MANAGER, force=True)
        self._report(f"{item} was {'updated' if live else 'created'}")
        return applied

    async def _delete_role(self, role: str) -> None:
        for item in reversed(objects.permissions(role)):
            await self._delete(item)
        secret = objects.secret(role)
        if await self._delete(objects.service_account(role)) and (live := await self._get(secret)):
            with unless_not_found():  # the garbage collector may be faster
                await self._api.delete(secret.path, live["metadata"]["uid"])

    async def _delete(self, item: AccessObject) -> bool:
        """Delete an object if this program created it, and return whether it did."""
        live = await self._get(item)
        if live is None or not is_managed(live) or live["metadata"].get("deletionTimestamp"):
            return False
        with unless_not_found():
            await self._api.delete(item.path, live["metadata"]["uid"])
        self._report(f"{item} was deleted")
        return True

    async def _get(self, item: AccessObject) -> Object | None:
        with unless_not_found():
            return await self._api.get(item.path)
        return None


def _describe(drift: Drift) -> str:
    return "; ".join(f"{name} {problem}" for name, problem in drift.items())


def _ignore(_: str) -> None:
    """Drop a progress message."""

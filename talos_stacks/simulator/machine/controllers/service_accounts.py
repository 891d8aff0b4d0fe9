"""Keep a talosconfig in a Secret for each ServiceAccount of ``talos.dev``, as ``kubernetesTalosAPIAccess`` does.

Source: Talos v1.13.9 controllers/kubeaccess/serviceaccount.go, and serviceaccount/crd_controller.go with its
``generateTalosconfig`` and ``needsUpdate``. Talos watches the objects, and this controller polls them. It records no
Events, and does not create the Service ``default/talos``.
"""

import asyncio
import base64
import contextlib
from collections.abc import Collection
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from typing import Any

import yaml
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.x509.oid import NameOID

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.clients import talosconfig
from talos_stacks.machinery.pki import CLIENT_AUTH, issue_certificate
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.pki import CertificateAuthority
from talos_stacks.simulator.machine.services.endpoints import admin_tls

_LIFETIME, _RENEWAL = timedelta(hours=6), timedelta(hours=1)
_ENDPOINTS = ["talos.default"]

_API_VERSION = "talos.dev/v1alpha1"
_KEY = "config"
_POLL = 1.0  # real seconds, because certificates expire in real time


def issue(ca: CertificateAuthority, roles: Collection[str], now: datetime) -> bytes:
    """Return a talosconfig. It trusts only the issuing CA, has no nodes, and its certificate is not backdated."""
    subject = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, role) for role in sorted(set(roles))])
    issuer, key = KeyPair(ca.crt.decode(), ca.key.decode()), ed25519.Ed25519PrivateKey.generate()
    client = issue_certificate(issuer, key, subject, [CLIENT_AUTH], now=now, lifetime=_LIFETIME)
    return talosconfig("default", issuer.crt, client, _ENDPOINTS).encode()


def is_current(text: bytes, ca: CertificateAuthority, roles: Collection[str], now: datetime) -> bool:
    """Return whether a talosconfig has this CA and these roles, and expires in one to six hours."""
    try:
        config = yaml.load(text, Loader=yaml.CSafeLoader)
        context = config["contexts"][config["context"]]
        certificate = x509.load_pem_x509_certificate(base64.b64decode(context["crt"]))
        if (base64.b64decode(context["ca"]), context["endpoints"]) != (ca.crt, _ENDPOINTS):
            return False
    except yaml.YAMLError, LookupError, TypeError, ValueError:
        return False
    issued_roles = {name.value for name in certificate.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)}
    return issued_roles == set(roles) and _RENEWAL <= certificate.not_valid_after_utc - now <= _LIFETIME


class ServiceAccounts:
    """Runs the controller on a control plane node while its configuration enables the feature."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._inputs: object = None
        self._task: asyncio.Task[None] | None = None

    def reconcile(self) -> None:
        """Restart the controller if its settings or CAs have changed. It then queues for the lock again."""
        settings = self._session.settings
        inputs = (settings.talos_api_access, settings.os_ca, settings.kubernetes_ca, settings.accepted_kubernetes_cas)
        if inputs == self._inputs:
            return
        self._inputs = inputs
        if self._task:
            self._task.cancel()
        if settings.talos_api_access is not None:
            self._task = self._session.start_service(self._run(settings.talos_api_access))

    async def _run(self, access: Document) -> None:
        session = self._session
        await session.clock.wait_until(lambda: session.kubeapi and session.kubeapi.running)
        async with session.simulation.service_accounts_lock:
            with contextlib.closing(Client(admin_tls(session.settings))) as client:
                controller = _Controller(session, access, client)
                while True:
                    await controller.sync_all()
                    await asyncio.sleep(_POLL)


class _Controller:
    """Syncs the accounts through the node's own API server, with the node's own allow lists and issuing CA."""

    def __init__(self, session: BootContext, access: Document, client: Client) -> None:
        self._session = session
        self._access = access
        self._client = client

    async def sync_all(self) -> None:
        with contextlib.suppress(OSError):  # the next round retries
            for account in (await self._call(f"/apis/{_API_VERSION}/serviceaccounts")).get("items", ()):
                with contextlib.suppress(OSError):
                    await self._sync(account)

    async def _sync(self, account: Document) -> None:
        namespace, name = account["metadata"]["namespace"], account["metadata"]["name"]
        secrets = f"/api/v1/namespaces/{namespace}/secrets"
        secret = await self._call(f"{secrets}/{name}")
        reason = self._failure_reason(account, secret)
        if reason is None:  # after a failure, an existing Secret stays and is not renewed
            await self._write_secret(secrets, account, secret)
        if reason != section(account.get("status")).get("failureReason"):
            path = f"/apis/{_API_VERSION}/namespaces/{namespace}/serviceaccounts/{name}"
            await self._call(path, "PATCH", {"status": {"failureReason": reason}})

    def _failure_reason(self, account: Document, secret: Document) -> str | None:
        metadata, roles = account["metadata"], section(account.get("spec")).get("roles")
        owners = section(secret.get("metadata")).get("ownerReferences", ())
        if secret and not any(owner.get("controller") and owner["uid"] == metadata["uid"] for owner in owners):
            return f"Secret already exists and is not managed by controller: {metadata['namespace']}/{metadata['name']}"
        if not isinstance(roles, list):
            return "Roles not found"
        if metadata["namespace"] not in (self._access.get("allowedKubernetesNamespaces") or ()):
            return f"Namespace is not allowed: {metadata['namespace']}"
        if denied := [str(role) for role in roles if role not in (self._access.get("allowedRoles") or ())]:
            return f"Roles not allowed: [{' '.join(denied)}]"
        return None

    async def _write_secret(self, secrets: str, account: Document, secret: Document) -> None:
        name, roles, ca = account["metadata"]["name"], account["spec"]["roles"], self._session.settings.os_ca
        now = datetime.now(UTC) + timedelta(seconds=self._session.fault_value("clock-skew", "seconds"))
        current = base64.b64decode(section(secret.get("data")).get(_KEY, ""))
        if is_current(current, ca, roles, now):
            return
        data = {_KEY: base64.b64encode(issue(ca, roles, now)).decode()}
        if secret:
            await self._call(f"{secrets}/{name}", "PATCH", {"data": data})
            return
        owner = {"apiVersion": _API_VERSION, "kind": "ServiceAccount", "name": name, "uid": account["metadata"]["uid"]}
        metadata = {"name": name, "ownerReferences": [{**owner, "controller": True, "blockOwnerDeletion": True}]}
        head = {"apiVersion": "v1", "kind": "Secret", "type": "Opaque"}
        await self._call(secrets, "POST", {**head, "metadata": metadata, "data": data})

    async def _call(self, path: str, method: str = "GET", body: object = None) -> dict[str, Any]:
        """Return the response, or an empty mapping if the object is not found. Raises OSError for other failures."""
        response = await self._client.request(
            self._session.address, KUBERNETES_API_PORT, path, method=method, body=body
        )
        if response.status == HTTPStatus.NOT_FOUND:
            return {}
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise ConnectionError(f"{method} {path} failed with status {response.status}")
        return dict(response.json())

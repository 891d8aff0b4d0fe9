"""The bootstrap tokens of a small API server: Secrets in the real etcd, with which kubelets register their Nodes."""

import base64
import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from talos_stacks.simulator.machine.kubernetes.bootstrap import manifests
from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

SECRETS = "/api/v1/namespaces/kube-system/secrets/"
_KEPT = "/registry/secrets/kube-system/"


class Tokens:
    """Reads and writes Secrets through this control plane's etcd; every method raises EtcdError."""

    def __init__(self, session: "Session") -> None:
        """Remember where etcd is."""
        self._session = session

    async def make(self) -> None:
        """Make the Secret of the token in the configuration where it is missing, as Talos does."""
        (token,) = manifests(self._session)["00-kubelet-bootstrapping-token"]
        name = token["metadata"]["name"]
        if await self.one(name) is None:
            data = {key: base64.b64encode(value.encode()).decode() for key, value in token["stringData"].items()}
            await self.put(name, {**token, "data": data})

    async def one(self, name: str) -> dict[str, Any] | None:
        """One Secret."""
        stored = await self._etcd().get(_KEPT + name)
        return json.loads(stored) if stored else None

    async def put(self, name: str, secret: Mapping[str, Any]) -> None:
        """Keep a Secret."""
        await self._etcd().put(_KEPT + name, json.dumps(secret).encode())

    async def delete(self, name: str) -> None:
        """Forget a Secret."""
        await self._etcd().delete(_KEPT + name)

    async def takes(self, token: str) -> bool:
        """Whether there is a Secret of a token."""
        public, _, secret = token.partition(".")
        found = await self.one(f"bootstrap-token-{public}")
        return found is not None and base64.b64decode(found["data"]["token-secret"]).decode() == secret

    def _etcd(self) -> Gateway:
        if self._session.etcd is None:
            raise EtcdError("etcd does not run")
        return self._session.etcd.local()

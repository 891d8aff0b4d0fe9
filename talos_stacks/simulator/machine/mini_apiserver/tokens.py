"""The bootstrap tokens of the mini API server: Secrets in the real etcd, with which kubelets register their Nodes."""

import base64
import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from talos_stacks.simulator.machine.kubernetes.bootstrap import manifests

SECRETS = "/api/v1/namespaces/kube-system/secrets/"
_PREFIX = "/registry/secrets/kube-system/"


class Tokens:
    """Reads and writes Secrets through the local etcd member. Any access can raise EtcdError."""

    def __init__(self, session: BootContext) -> None:
        self._session = session

    async def ensure_secret(self) -> None:
        """Create the Secret for the configured token if it is missing, as Talos does."""
        (token,) = manifests(self._session)["00-kubelet-bootstrapping-token"]
        name = token["metadata"]["name"]
        if await self.get(name) is None:
            data = {key: base64.b64encode(value.encode()).decode() for key, value in token["stringData"].items()}
            await self.put(name, {**token, "data": data})

    async def get(self, name: str) -> dict[str, Any] | None:
        """Return one Secret, or None."""
        stored = await self._etcd().get(_PREFIX + name)
        return json.loads(stored) if stored else None

    async def put(self, name: str, secret: Mapping[str, Any]) -> None:
        """Store a Secret."""
        await self._etcd().put(_PREFIX + name, json.dumps(secret).encode())

    async def delete(self, name: str) -> None:
        """Delete a Secret."""
        await self._etcd().delete(_PREFIX + name)

    async def is_valid(self, token: str) -> bool:
        """Return whether a token matches a stored Secret."""
        token_id, _, secret = token.partition(".")
        stored = await self.get(f"bootstrap-token-{token_id}")
        return stored is not None and base64.b64decode(stored["data"]["token-secret"]).decode() == secret

    def _etcd(self) -> EtcdClient:
        if self._session.etcd is None:
            raise EtcdError("etcd does not run")
        return self._session.etcd.local()

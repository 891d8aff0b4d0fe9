"""The file with a stack's Kubernetes Secrets, which `render` and `export` write and `diff` compares."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.lifecycle.manifests.spec import changes
from talos_stacks.machineconfig.kubernetes_secrets import Secrets

SECRETS_FILE = "kubernetes-secrets.json"


@dataclass(frozen=True)
class SecretDifference:
    """A Secret that is ``added``, ``changed`` or ``removed``. Its content is never shown."""

    stack: str
    name: str
    kind: str

    def __str__(self) -> str:
        """``prod: Secret default/web: changed``."""
        return f"{self.stack}: Secret {self.name}: {self.kind}"


def format_secrets(secrets: Secrets) -> str:
    """Return the Secrets as a manifest for `kubectl apply`."""
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": list(secrets.values())}, indent=2) + "\n"


def parse_secrets(text: str) -> Secrets:
    """Read the result of `format_secrets`. Raises ValueError, LookupError and TypeError."""
    return {
        f"{item['metadata'].get('namespace') or 'default'}/{item['metadata']['name']}": item
        for item in json.loads(text)["items"]
    }


def diff_secrets(stack: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> list[SecretDifference]:
    """Compare two versions of a stack's Secrets."""
    return [SecretDifference(stack, name, kind) for name, kind in sorted(changes(old, new).items())]

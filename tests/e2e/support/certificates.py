"""Read and replace the client certificates in a stack's state."""

import base64
import json

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery.secrets import KeyPair
from tests.e2e.support.rehearsal import Json, Rehearsal, first_json


def export_state(rehearsal: Rehearsal) -> str:
    """Return the state as JSON, with its secrets in plaintext."""
    return json.dumps(first_json(rehearsal.pulumi("stack", "export", "--show-secrets")))


def talos_client_pair(state: str) -> KeyPair:
    """Return the client certificate and key of the machine secrets in an exported state."""
    resources = json.loads(state)["deployment"]["resources"]
    secrets = next(resource for resource in resources if resource["type"].endswith(":Secrets"))
    client = secrets["outputs"]["clientConfiguration"]
    parts = client["clientCertificate"], json.loads(client["clientKey"]["plaintext"])
    return KeyPair(*(base64.b64decode(part).decode() for part in parts))


def _encodings(pem: str) -> tuple[str, str]:
    """Return the two forms of a PEM block in a state: base64, and the twice escaped plaintext of a secret."""
    return base64.b64encode(pem.encode()).decode(), json.dumps(json.dumps(pem)[1:-1])[1:-1]


def contains_pair(resource: Json, pair: KeyPair) -> bool:
    return any(form in json.dumps(resource) for part in (pair.crt, pair.key) for form in _encodings(part))


def replace_client_certificates(rehearsal: Rehearsal, talos: KeyPair, kubernetes: KeyPair) -> None:
    """Replace the Talos client certificate and the kubeconfig's certificate everywhere in the state."""
    state, kubeconfig = export_state(rehearsal), Identity.of(rehearsal.kubeconfig())
    current = talos_client_pair(state)
    replacements = [
        *zip(_encodings(current.crt), _encodings(talos.crt), strict=True),
        *zip(_encodings(current.key), _encodings(talos.key), strict=True),
        (_encodings(kubeconfig.crt.decode())[0], _encodings(kubernetes.crt)[0]),
        (_encodings(kubeconfig.key.decode())[0], _encodings(kubernetes.key)[0]),
    ]
    for old, new in replacements:
        assert old in state
        state = state.replace(old, new)
    file = rehearsal.project / "state.json"
    file.write_text(state)
    rehearsal.pulumi("stack", "import", "--file", str(file))
    file.unlink()

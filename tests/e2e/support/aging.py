"""Read and replace the client certificates in a stack's state."""

import base64
import json

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery.secrets import KeyPair
from tests.e2e.support.rehearsal import Json, Rehearsal, first_json


def exported(rehearsal: Rehearsal) -> str:
    return json.dumps(first_json(rehearsal.pulumi("stack", "export", "--show-secrets")))


def client_of(state: str) -> KeyPair:
    """The client certificate that the machine secrets on record have, and its key."""
    found = next(each for each in json.loads(state)["deployment"]["resources"] if each["type"].endswith(":Secrets"))
    client = found["outputs"]["clientConfiguration"]
    parts = client["clientCertificate"], json.loads(client["clientKey"]["plaintext"])
    return KeyPair(*(base64.b64decode(part).decode() for part in parts))


def forms(pem: str) -> tuple[str, str]:
    """How a state has it: in base64, and as the text of a secret."""
    return base64.b64encode(pem.encode()).decode(), json.dumps(json.dumps(pem)[1:-1])[1:-1]


def has(resource: Json, pair: KeyPair) -> bool:
    return any(form in json.dumps(resource) for part in (pair.crt, pair.key) for form in forms(part))


def exchange(rehearsal: Rehearsal, client: KeyPair, administrator: KeyPair) -> None:
    """Put other client certificates wherever the state has those of machines and of the kubeconfig."""
    state, kubeconfig = exported(rehearsal), Identity.of(rehearsal.outputs(secrets=True)["kubeconfig"])
    old = client_of(state)
    for before, after in ((old.crt, client.crt), (old.key, client.key)):
        for was, will_be in zip(forms(before), forms(after), strict=True):
            assert was in state
            state = state.replace(was, will_be)
    for part, text in ((kubeconfig.crt, administrator.crt), (kubeconfig.key, administrator.key)):
        was = base64.b64encode(part).decode()
        assert was in state
        state = state.replace(was, base64.b64encode(text.encode()).decode())
    file = rehearsal.project / "state.json"
    file.write_text(state)
    rehearsal.pulumi("stack", "import", "--file", str(file))
    file.unlink()

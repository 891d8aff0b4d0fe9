"""`talos-stacks rotate-ca`, and what the other commands make of a state with rotated secrets."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from talos_stacks.cli import state
from talos_stacks.cli.cluster_context import taken, topology_of
from talos_stacks.cli.main import main
from talos_stacks.cli.running_configs import Answer
from talos_stacks.cli.stackfile import read
from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.rotation import generate
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.topology import Node
from tests.cli import test_state
from tests.cli.test_state import exported, secret

APPLIED = {"type": "talos:machine/configurationApply:ConfigurationApply", "urn": "a::cp", "inputs": {}}


engine = test_state.engine
"""A fixture."""


def plain(pair: KeyPair) -> dict[str, str]:
    return {"crt": pair.crt, "key": pair.key}


def state_of(bundle: Bundle, *, made: int, done: int) -> tuple[dict[str, Any], dict[str, Any]]:
    """A state whose Talos CA was rotated so often, and what is on record of it."""
    first = {
        "talosFirst": plain(bundle.os),
        "kubernetesFirst": plain(bundle.k8s),
        "tokenFirst": bundle.bootstrap_token,
    }
    counts = {"talos": made, "kubernetes": 0, "token": 1}
    kept = generate.made({}, {**counts, **first})
    found = exported(bundle, client_certificate(bundle.os))
    found["deployment"]["resources"] += [
        APPLIED,
        {"type": state._ROTATED, "outputs": {**counts, **{name: secret(value) for name, value in kept.items()}}},
        {"type": state._ROTATION, "outputs": {"talos": done, "kubernetes": 0, "token": 1}},
    ]
    return found, kept


def put(engine: Path, found: dict[str, Any]) -> None:
    (engine / "stack").write_text(json.dumps(found))
    (engine / "config").write_text("{}")


def issued_by(crt: bytes, authority: dict[str, str]) -> bool:
    try:
        x509.load_pem_x509_certificate(crt).verify_directly_issued_by(
            x509.load_pem_x509_certificate(authority["crt"].encode())
        )
    except Exception:
        return False
    return True


def test_commands_call_machines_with_the_newest_ca(engine: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    found, kept = state_of(bundle, made=2, done=2)
    put(engine, found)
    known = state.read(read("lab", checkout))
    newest = kept["talosPairs"][2]
    assert plain(known.bundle.os) == newest and known.bundle.k8s == bundle.k8s
    assert known.bundle.bootstrap_token == kept["tokens"][1] != bundle.bootstrap_token
    assert known.credentials.ca.decode() == newest["crt"] and issued_by(known.credentials.crt, newest)
    assert known.rotating == ()


@pytest.mark.parametrize(("takes", "called_with"), [("12", 1), ("1", 1), ("2", 2)], ids=["both", "old", "new"])
def test_while_machines_get_it_they_are_called_with_the_one_that_they_take(
    takes: str, called_with: int, engine: Path, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found, kept = state_of(generate_secrets("v1.6"), made=2, done=1)
    put(engine, found)
    pairs = kept["talosPairs"]

    def ask(nodes: Sequence[Node], credentials: Credentials) -> tuple[Answer, ...]:
        assert all(pair["crt"] in credentials.ca.decode() for pair in pairs), "a machine may show any of them"
        let_in = any(issued_by(credentials.crt, pairs[int(number)]) for number in takes)
        return tuple(Answer(node, error="" if let_in else "closed the connection") for node in nodes)

    monkeypatch.setattr("talos_stacks.cli.running_configs.ask", ask)
    stack = read("lab", checkout)
    known = state.read(stack)
    assert known.rotating == ("talos",)
    assert issued_by(taken(topology_of(stack).nodes, known).crt, pairs[called_with])


def test_while_machines_get_it_nobody_gets_access(
    engine: Path, checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    put(engine, state_of(generate_secrets("v1.6"), made=2, done=1)[0])
    assert main(["access", "--stack", "lab", "--user", "jane"]) == 1
    said = capsys.readouterr()
    assert "its Talos CA is being rotated; end that first: `make up STACK=lab`" in said.err and not said.out


@pytest.mark.parametrize(("in_the_file", "counts_on"), [(0, True), (1, True), (2, False)])
def test_it_counts_on_only_when_the_last_rotation_has_ended(
    in_the_file: int, counts_on: bool, engine: Path, checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    found, _ = state_of(generate_secrets("v1.6"), made=1, done=1)
    put(engine, found)
    (engine / "up").write_text("")
    file = checkout / "Pulumi.lab.yaml"
    rotations = f"{{ generate: true, rotations: {{ talos: {in_the_file} }} }}"
    file.write_text(file.read_text().replace("{ generate: true }", rotations))
    assert main(["rotate-ca", "talos", "--stack", "lab", "--yes"]) == 0
    said = capsys.readouterr().err
    assert ("secrets.rotations.talos is 2 in Pulumi.lab.yaml now" in said) is counts_on
    assert ("has a rotation that not all machines have yet: it goes on" in said) is not counts_on
    asked = (engine / "arguments").read_text().splitlines()
    runs = [line for line in asked if line.startswith(("config set", "up"))]
    counting = "config set --path talos-stacks:cluster.secrets.rotations.talos 2 --stack lab --non-interactive"
    assert runs == [*([counting] if counts_on else []), "up --yes --skip-preview --non-interactive --stack lab"]


def test_a_token_is_counted_on_by_a_command_of_its_own(engine: Path, checkout: Path) -> None:
    put(engine, state_of(generate_secrets("v1.6"), made=0, done=0)[0])
    (engine / "up").write_text("")
    assert main(["rotate-token", "--stack", "lab", "--yes"]) == 0
    counting = "config set --path talos-stacks:cluster.secrets.rotations.token 2 --stack lab --non-interactive"
    assert counting in (engine / "arguments").read_text()


def test_a_cluster_without_machines_has_nothing_to_rotate(
    engine: Path, checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    put(engine, {"deployment": {"resources": []}})
    before = (checkout / "Pulumi.lab.yaml").read_text()
    assert main(["rotate-ca", "kubernetes", "--stack", "lab", "--yes"]) == 1
    assert "no machine is on record in lab; bring it up first" in capsys.readouterr().err
    assert (checkout / "Pulumi.lab.yaml").read_text() == before

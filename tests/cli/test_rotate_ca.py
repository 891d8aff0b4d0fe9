"""`talos-stacks rotate-ca` and `rotate-token`, and how other commands read a state with rotated secrets."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from talos_stacks.cli.main import main
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.clients.talos import Credentials
from talos_stacks.core import tokens
from talos_stacks.engine import stack_state as state
from talos_stacks.engine.cluster.context import accepted_credentials, load_topology
from talos_stacks.engine.cluster.running_configs import RunningConfig
from talos_stacks.engine.stack_file import read
from talos_stacks.lifecycle.rotation import steps
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.topology import Node
from tests.cli.states import exported, secret
from tests.cli.support import Run
from tests.cli.updates import Keyboard, Updates, fake_updates
from tests.docs.outputs import assert_documented

pytestmark = pytest.mark.slow

APPLIED = {"type": "talos:machine/configurationApply:ConfigurationApply", "urn": "a::cp", "inputs": {}}


@pytest.fixture(autouse=True)
def updates(fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch) -> Updates:
    step = {"op": "update", "urn": f"urn:pulumi:lab::talos-stacks::{tokens.ROTATION}::lab"}
    (fake_pulumi / "preview").write_text(json.dumps({"steps": [step]}))
    return fake_updates(monkeypatch)


def as_dict(pair: KeyPair) -> dict[str, str]:
    return {"crt": pair.crt, "key": pair.key}


def state_of(bundle: Bundle, *, generated: int, done: int) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a state in which ``generated`` Talos CAs exist and ``done`` are rolled out, and the rotated secrets."""
    first = {
        "talosFirst": as_dict(bundle.os),
        "kubernetesFirst": as_dict(bundle.k8s),
        "etcdFirst": as_dict(bundle.etcd),
        "tokenFirst": bundle.bootstrap_token,
        "contract": "v1.14",
    }
    counts = {"talos": generated, "kubernetes": 0, "etcd": 0, "token": 1}
    rotated = steps.generate_secrets({}, {**counts, **first})
    export = exported(bundle, client_certificate(bundle.os))
    export["deployment"]["resources"] += [
        APPLIED,
        {
            "type": tokens.ROTATED_SECRETS,
            "outputs": {**counts, **{name: secret(value) for name, value in rotated.items()}},
        },
        {"type": tokens.ROTATION, "outputs": {"talos": done, "kubernetes": 0, "token": 1}},
    ]
    return export, rotated


def write_state(fake_pulumi: Path, export: dict[str, Any]) -> None:
    (fake_pulumi / "stack").write_text(json.dumps(export))
    (fake_pulumi / "config").write_text("{}")


def is_issued_by(crt: bytes, authority: dict[str, str]) -> bool:
    try:
        x509.load_pem_x509_certificate(crt).verify_directly_issued_by(
            x509.load_pem_x509_certificate(authority["crt"].encode())
        )
    except Exception:
        return False
    return True


def test_commands_use_the_newest_ca(fake_pulumi: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    export, rotated = state_of(bundle, generated=2, done=2)
    write_state(fake_pulumi, export)
    stack_state = state.read(read("lab", checkout))
    newest = rotated["talosPairs"][2]
    assert as_dict(stack_state.bundle.os) == newest and stack_state.bundle.k8s == bundle.k8s
    assert stack_state.bundle.bootstrap_token == rotated["tokens"][1] != bundle.bootstrap_token
    assert stack_state.credentials.ca.decode() == newest["crt"] and is_issued_by(stack_state.credentials.crt, newest)
    assert stack_state.rotating == ()


@pytest.mark.parametrize(("accepted", "called_with"), [("12", 1), ("1", 1), ("2", 2)], ids=["both", "old", "new"])
def test_credentials_that_nodes_accept_are_used_during_rotation(
    accepted: str, called_with: int, fake_pulumi: Path, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    export, rotated = state_of(generate_secrets("v1.6"), generated=2, done=1)
    write_state(fake_pulumi, export)
    pairs = rotated["talosPairs"]

    def ask(nodes: Sequence[Node], credentials: Credentials) -> tuple[RunningConfig, ...]:
        assert all(pair["crt"] in credentials.ca.decode() for pair in pairs), "a node may present any of them"
        is_accepted = any(is_issued_by(credentials.crt, pairs[int(number)]) for number in accepted)
        return tuple(RunningConfig(node, error="" if is_accepted else "closed the connection") for node in nodes)

    monkeypatch.setattr("talos_stacks.engine.cluster.running_configs.fetch_configs", ask)
    stack = read("lab", checkout)
    stack_state = state.read(stack)
    assert stack_state.rotating == ("talos",)
    assert is_issued_by(accepted_credentials(load_topology(stack).nodes, stack_state).crt, pairs[called_with])


def test_access_is_rejected_during_rotation(
    fake_pulumi: Path, checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write_state(fake_pulumi, state_of(generate_secrets("v1.6"), generated=2, done=1)[0])
    assert main(["access", "--stack", "lab", "--role", "os:reader", "--user", "jane"]) == 1
    output = capsys.readouterr()
    assert (
        "the Talos CA is being rotated; finish that first with `talos-stacks up --stack lab`" in output.err
        and not output.out
    )


@pytest.mark.parametrize(("counter", "increments"), [(0, True), (1, True), (2, False)])
def test_counter_is_incremented_only_after_the_last_rotation_completes(
    counter: int,
    increments: bool,
    updates: Updates,
    fake_pulumi: Path,
    checkout: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    export, _ = state_of(generate_secrets("v1.6"), generated=1, done=1)
    write_state(fake_pulumi, export)
    file = checkout / "Pulumi.lab.yaml"
    rotations = f"    secrets: {{ generate: true, rotations: {{ talos: {counter} }} }}\n    network:"
    file.write_text(file.read_text().replace("    network:", rotations))
    assert main(["rotate-ca", "talos", "--stack", "lab", "--yes"]) == 0
    output = capsys.readouterr().err
    assert ("set secrets.rotations.talos to 2 in Pulumi.lab.yaml" in output) is increments
    assert ("has a rotation that is not complete yet; resuming it" in output) is not increments
    if increments:
        assert_documented("rotate-ca", output)
    calls = (fake_pulumi / "arguments").read_text().splitlines()
    runs = [line for line in calls if line.startswith("config set")]
    increment = "config set --path talos-stacks:cluster.secrets.rotations.talos 2 --stack lab --non-interactive"
    increment += " --color never"
    assert runs == ([increment] if increments else []) and updates.options == [["--stack", "lab"]]


def test_rotate_token_increments_its_own_counter(fake_pulumi: Path, checkout: Path) -> None:
    write_state(fake_pulumi, state_of(generate_secrets("v1.6"), generated=0, done=0)[0])
    assert main(["rotate-token", "--stack", "lab", "--yes"]) == 0
    increment = "config set --path talos-stacks:cluster.secrets.rotations.token 2 --stack lab --non-interactive"
    increment += " --color never"
    assert increment in (fake_pulumi / "arguments").read_text()


@pytest.mark.parametrize("in_lab", [True, False])
@pytest.mark.parametrize("is_confirmed", [True, False])
def test_counter_stays_incremented_only_if_the_rotation_began(
    is_confirmed: bool,
    in_lab: bool,
    run: Run,
    updates: Updates,
    fake_pulumi: Path,
    checkout: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write_state(fake_pulumi, state_of(generate_secrets("v1.6"), generated=0, done=0)[0])
    file = checkout / "Pulumi.lab.yaml"
    before = file.read_text()
    if in_lab:
        file = checkout.parent / file.name
        file.write_text(before)
        monkeypatch.setenv("TALOS_STACKS_COPIES", str(file.parent))
    after = before.replace("    network:", "    secrets: { rotations: { talos: 1 } }\n    network:")
    monkeypatch.setattr("talos_stacks.engine.backend.set_value", lambda *_: file.write_text(after))
    monkeypatch.setattr("sys.stdin", Keyboard("y\n" if is_confirmed else "n\n"))
    updates.results.append(UpdateResult(1, "a node is down"))
    code, out, _ = run("rotate-ca", "talos")
    assert (code, file.read_text()) == (1, after if is_confirmed else before)
    assert ("resume with: talos-stacks up --stack lab" in out) is is_confirmed


def test_rotation_requires_a_deployed_cluster(
    fake_pulumi: Path, checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write_state(fake_pulumi, {"deployment": {"resources": []}})
    before = (checkout / "Pulumi.lab.yaml").read_text()
    assert main(["rotate-ca", "kubernetes", "--stack", "lab", "--yes"]) == 1
    assert "the state of lab has no nodes; run `talos-stacks up --stack lab` first" in capsys.readouterr().err
    assert (checkout / "Pulumi.lab.yaml").read_text() == before

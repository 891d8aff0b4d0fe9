"""Rotating CAs and the bootstrap token: the config edits, a rotation with real TLS, and its gates."""

import asyncio
import base64
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

import pytest
import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.propagation import SETTLE
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.ca import rotate
from talos_stacks.lifecycle.rotation.steps import (
    CaHistory,
    CaKind,
    RotationStep,
    apply_step,
    generate_secrets,
    read_trust,
    with_token,
)
from talos_stacks.machinery import client_certificate
from talos_stacks.machinery.pki import generate_kubernetes_ca, generate_talos_ca, new_token
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.memory_cluster.calls import ALWAYS
from tests.simulator.machine.lab import Lab, cancel_when, cluster_of

pytestmark = pytest.mark.slow

NAMES = ("cp1", "w1")
cluster = cluster_of(*NAMES)
NOW = datetime.now(UTC)


@pytest.fixture(scope="module")
def pairs() -> tuple[KeyPair, ...]:
    return generate_talos_ca(NOW), generate_talos_ca(NOW), generate_talos_ca(NOW)


def configuration(own: KeyPair, *accepted: KeyPair, role: str = "controlplane") -> str:
    def encoded(text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    machine = {
        "type": role,
        "ca": {"crt": encoded(own.crt), "key": encoded(own.key) if role == "controlplane" else ""},
        **({"acceptedCAs": [{"crt": encoded(pair.crt)} for pair in accepted]} if accepted else {}),
    }
    rest = "---\napiVersion: v1alpha1\nkind: HostnameConfig\nhostname: 'off'\n"
    return yaml.safe_dump({"version": "v1alpha1", "machine": machine, "cluster": {}}) + rest


def configured_cas(text: str, place: CaKind = CaKind.TALOS) -> tuple[str, tuple[str, ...]]:
    """Return a machine config's issuing CA and its accepted CAs."""
    trust = read_trust(text, place)
    return trust.ca, trust.accepted


def crt(*pairs: KeyPair) -> tuple[str, ...]:
    return tuple(pair.crt.strip() for pair in pairs)


@pytest.mark.parametrize("role", ["controlplane", "worker"])
def test_each_step_advances_and_is_idempotent(pairs: tuple[KeyPair, ...], role: str) -> None:
    old, new = pairs[:2]
    text = configuration(old, role=role)
    expected = {RotationStep.ACCEPT: (old, [new]), RotationStep.ISSUE: (new, [old]), RotationStep.DROP: (new, [])}
    for step, (own, accepted) in expected.items():
        text = apply_step(step, text, CaKind.TALOS, pairs[:2])
        assert configured_cas(text) == (*crt(own), crt(*accepted))
        assert apply_step(step, text, CaKind.TALOS, pairs[:2]) == text
    machine = next(yaml.safe_load_all(text))["machine"]
    assert bool(machine["ca"]["key"]) == (role == "controlplane")
    assert "acceptedCAs" not in machine
    assert "hostname: 'off'" in text


def test_earlier_steps_do_not_undo_later_ones(pairs: tuple[KeyPair, ...]) -> None:
    old, new = pairs[:2]
    for text in (configuration(new, old), configuration(new)):
        assert apply_step(RotationStep.ACCEPT, text, CaKind.TALOS, pairs[:2]) == text
        assert apply_step(RotationStep.ISSUE, text, CaKind.TALOS, pairs[:2]) == text


def test_drop_removes_old_cas_but_keeps_user_added_ones(pairs: tuple[KeyPair, ...]) -> None:
    first, second, third = pairs
    own = generate_talos_ca(NOW)
    text = configuration(second, first, third, third, own)
    text = apply_step(
        RotationStep.ISSUE, apply_step(RotationStep.ACCEPT, text, CaKind.TALOS, pairs), CaKind.TALOS, pairs
    )
    assert configured_cas(text)[0] == crt(third)[0]
    assert configured_cas(apply_step(RotationStep.DROP, text, CaKind.TALOS, pairs))[1] == crt(own)


def test_node_of_another_cluster_is_rejected(pairs: tuple[KeyPair, ...]) -> None:
    with pytest.raises(OperationError, match="its Talos CA never belonged to this stack"):
        apply_step(RotationStep.ACCEPT, configuration(generate_talos_ca(NOW)), CaKind.TALOS, pairs)


def test_token_edit_changes_nothing_else_and_is_idempotent(pairs: tuple[KeyPair, ...]) -> None:
    text = configuration(pairs[0])
    changed = with_token("abcdef.0123456789abcdef", text)
    assert next(yaml.safe_load_all(changed)) == next(yaml.safe_load_all(text)) | {
        "cluster": {"token": "abcdef.0123456789abcdef"}
    }
    assert with_token("abcdef.0123456789abcdef", changed) == changed


def test_generation_keeps_old_secrets_and_issues_a_new_client(pairs: tuple[KeyPair, ...]) -> None:
    first = {"crt": pairs[0].crt, "key": pairs[0].key}
    kubernetes = generate_kubernetes_ca(NOW)
    inputs = {
        "talosFirst": first,
        "kubernetesFirst": {"crt": kubernetes.crt, "key": kubernetes.key},
        "tokenFirst": "abcdef.0123456789abcdef",
        "kubernetes": 0,
        "etcdFirst": first,
        "etcd": 0,
        "contract": "v1.14",
    }
    once = generate_secrets({}, {"talos": 1, "token": 0, **inputs})
    twice = generate_secrets({"talos": 1, **once}, {"talos": 2, "token": 1, **inputs})
    assert once["tokens"] == [inputs["tokenFirst"]] == twice["tokens"][:1] and len(twice["tokens"]) == 2
    assert once["talosPairs"][0] == first
    assert twice["talosPairs"][:2] == once["talosPairs"] and len(twice["talosPairs"]) == 3
    assert twice["talosClient"] != once["talosClient"]
    assert twice["kubernetesClient"] == once["kubernetesClient"] == {}, "the machine secrets' client is used"


@dataclass
class Rotation:
    """A rotation of the simulated cluster. Each tuple has the old secret and the new one."""

    lab: Lab
    talos: tuple[KeyPair, ...]
    kubernetes: tuple[KeyPair, ...]
    tokens: tuple[str, ...]
    messages: list[str] = field(default_factory=list)

    @classmethod
    def of(cls, lab: Lab) -> Rotation:
        """Rotate the token once, and the Talos and Kubernetes CAs to P-384."""
        os, k8s, token = lab.secrets.os, lab.secrets.k8s, lab.secrets.bootstrap_token
        talos, kubernetes = generate_talos_ca(NOW, "v1.15"), generate_kubernetes_ca(NOW, "v1.15")
        return cls(lab, (os, talos), (k8s, kubernetes), (token, new_token()))

    async def run(self) -> None:
        machines = [NodeRef(name, self.lab.named(name).hardware.address) for name in NAMES]
        authorities = CaHistory(self.talos, self.kubernetes)
        messages = self.messages.append
        await rotate(authorities, self.tokens, machines[:1], machines[1:], 60, messages)

    async def interrupt_at(self, text: str) -> None:
        """Start the rotation, and cancel it as soon as it reports this text."""
        await cancel_when(self.run(), lambda: any(text in line for line in self.messages), text)

    def cas_by_node(self, place: CaKind) -> dict[str, tuple[str, tuple[str, ...]]]:
        sessions = {name: self.lab.named(name).session for name in NAMES}
        return {name: configured_cas(str(session.text), place) for name, session in sessions.items() if session}

    async def can_join(self, token: str) -> bool:
        """Return whether a kubelet could register its Node with this token."""
        session = self.lab.named("cp1").session
        assert session and isinstance(session.kubeapi, KubeApi)
        return await session.kubeapi.tokens.is_valid(token)

    async def is_accepted(self, name: str, authority: KeyPair, trusted: KeyPair) -> bool:
        client = client_certificate(authority)
        identity = Credentials(*(pem.encode() for pem in (trusted.crt, client.crt, client.key)))
        async with Client(self.lab.named(name).hardware.address, identity) as api:
            try:
                await api.version()
            except TalosError:
                return False
        return True


STEP_MESSAGES = (
    "uses the new Talos CA and still",
    "uses the new Kubernetes CA and still",
    "uses the new bootstrap token",
)
"""The progress of the first node at the points where it has a secret that the other does not use yet."""


@pytest.mark.asyncio(loop_scope="module")
async def test_interrupted_rotation_of_all_secrets_resumes(cluster: Lab) -> None:
    rotation = Rotation.of(cluster)
    reboots = len(cluster.events("reboot"))
    old, new = rotation.talos
    for text in STEP_MESSAGES:
        await rotation.interrupt_at(text)
    assert await rotation.can_join(rotation.tokens[0]) and await rotation.can_join(rotation.tokens[1]), (
        "some nodes still have the old one"
    )
    await rotation.run()
    assert [await rotation.can_join(token) for token in rotation.tokens] == [False, True]
    sessions = [cluster.named(name).session for name in NAMES]
    assert {session.settings.cluster["token"] for session in sessions if session} == {rotation.tokens[1]}
    cluster.secrets = replace(cluster.secrets, os=new, k8s=rotation.kubernetes[1], bootstrap_token=rotation.tokens[1])
    assert set(rotation.cas_by_node(CaKind.TALOS).values()) == {(*crt(new), ())}
    assert set(rotation.cas_by_node(CaKind.KUBERNETES).values()) == {(*crt(rotation.kubernetes[1]), ())}
    for name in NAMES:
        assert await rotation.is_accepted(name, new, new)
        assert not await rotation.is_accepted(name, old, new)
        assert not await rotation.is_accepted(name, new, old)
    assert len(cluster.events("reboot")) == reboots
    assert cluster.events("violation") == [], "no kubelet is locked out"
    assert len(cluster.events("apiserver-restart")) == 4, "three steps for the CA, and the token"
    dropped = [line.split()[0] for line in rotation.messages if "trusts only the new Kubernetes CA" in line]
    assert dropped == ["w1", "cp1"]
    lines = len(rotation.messages)
    await rotation.run()
    assert [line for line in rotation.messages[lines:] if " new " in line] == []


def rotate_in_memory(memory, history, **options):
    return rotate(history, (), memory.control_planes, memory.workers, 8, memory.report, **options)


@pytest.fixture
def configured(empty_memory, pairs):
    """Three control planes and a worker in memory, whose two CAs are the first of the pairs."""
    for machine in empty_memory.populate(workers=1).machines.values():
        config = next(yaml.safe_load_all(configuration(pairs[0], role=machine.role)))
        machine.config = yaml.safe_dump(config | {"cluster": {"ca": dict(config["machine"]["ca"])}})
    return empty_memory


async def test_control_planes_change_one_at_a_time_and_drop_the_old_ca_after_the_workers(configured, pairs):
    memory, down = configured, []

    def restart_api_server():
        machine = memory[memory.calls[-1].target]
        down.extend(name for name, other in memory.machines.items() if not other.is_api_ready)
        machine.is_api_ready = not machine.is_control_plane
        memory.clock.later(SETTLE + 1, partial(setattr, machine, "is_api_ready", True))

    memory.before("ApplyConfiguration", restart_api_server, times=ALWAYS)
    await rotate_in_memory(memory, CaHistory(pairs[:1], pairs[:2]))
    applied = [call.target for call in memory.calls if call.name == "ApplyConfiguration"]
    assert applied == ["cp1", "cp2", "cp3", "w1"] * 2 + ["w1", "cp1", "cp2", "cp3"] and down == []


async def test_rotation_that_is_killed_after_every_apply_repeats_none(configured, pairs):
    configured.max_calls = 20_000
    history, applies = CaHistory(pairs[:2], pairs[:2]), 2 * len(RotationStep) * len(configured.machines)
    for _ in range(applies):
        task = asyncio.create_task(rotate_in_memory(configured, history))
        configured.after("ApplyConfiguration", task.cancel)
        with pytest.raises(asyncio.CancelledError):
            await task
    await rotate_in_memory(configured, history)
    kinds, machines = (CaKind.TALOS, CaKind.KUBERNETES), configured.machines.values()
    assert {configured_cas(machine.config, kind) for machine in machines for kind in kinds} == {(*crt(pairs[1]), ())}
    assert len(configured.requests("ApplyConfiguration")) == applies


async def test_resumed_rotation_waits_for_the_first_control_plane(configured, pairs):
    first = configured["cp1"]
    first.config = apply_step(RotationStep.ACCEPT, first.config, CaKind.KUBERNETES, pairs[:2])
    first.is_api_ready = False
    with pytest.raises(OperationError, match="cp1"):
        await rotate_in_memory(configured, CaHistory(pairs[:1], pairs[:2]))
    assert configured.changes == []


async def test_dead_node_blocks_rotation_unless_it_is_being_removed(configured, pairs):
    old, new = pairs[:2]
    history = CaHistory((old, new), pairs[:1])
    configured["w1"].power_off()

    def trusts():
        return {configured_cas(configured[node.name].config) for node in configured.control_planes}

    with pytest.raises(OperationError, match=r"w1 \(.*the machine config to be applied"):
        await rotate_in_memory(configured, history)
    assert trusts() == {(*crt(old), crt(new))}
    await rotate_in_memory(configured, history, leaving={"w1"})
    assert trusts() == {(*crt(new), ())}
    assert any("w1" in line and "skipped, because it is being removed" in line for line in configured.lines)

"""Another CA for a living cluster: step by step, whatever cuts the way short."""

import asyncio
import base64
import contextlib
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

import pytest
import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.rotation.ca import rotate
from talos_stacks.lifecycle.rotation.generate import Authorities, made
from talos_stacks.lifecycle.rotation.steps import Place, Step, Trust, after, trust_of, with_token
from talos_stacks.machinery import client_certificate
from talos_stacks.machinery.pki import kubernetes_authority, new_token, talos_authority
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab, until

NAMES = ("cp1", "cp2", "cp3", "w1")
NOW = datetime.now(UTC)


@pytest.fixture(scope="module")
def pairs() -> tuple[KeyPair, ...]:
    return talos_authority(NOW), talos_authority(NOW), talos_authority(NOW)


def configuration(own: KeyPair, *accepted: KeyPair, role: str = "controlplane") -> str:
    def encoded(text: str) -> str:
        return base64.b64encode(text.encode()).decode()

    machine = {
        "type": role,
        "ca": {"crt": encoded(own.crt), "key": encoded(own.key) if role == "controlplane" else ""},
        **({"acceptedCAs": [{"crt": encoded(each.crt)} for each in accepted]} if accepted else {}),
    }
    rest = "---\napiVersion: v1alpha1\nkind: HostnameConfig\nhostname: 'off'\n"
    return yaml.safe_dump({"version": "v1alpha1", "machine": machine, "cluster": {}}) + rest


def found(text: str) -> tuple[str, tuple[str, ...]]:
    seen: Trust = trust_of(text, Place.TALOS)
    return seen.ca, seen.accepted


def crt(*pairs: KeyPair) -> tuple[str, ...]:
    return tuple(pair.crt.strip() for pair in pairs)


@pytest.mark.parametrize("role", ["controlplane", "worker"])
def test_each_step_takes_the_next_and_is_done_once(pairs: tuple[KeyPair, ...], role: str) -> None:
    old, new = pairs[:2]
    text = configuration(old, role=role)
    wanted = {Step.ACCEPT: (old, [new]), Step.ISSUE: (new, [old]), Step.DROP: (new, [])}
    for step, (own, accepted) in wanted.items():
        text = after(step, text, Place.TALOS, pairs[:2])
        assert found(text) == (*crt(own), crt(*accepted))
        assert after(step, text, Place.TALOS, pairs[:2]) == text
    machine = next(yaml.safe_load_all(text))["machine"]
    assert bool(machine["ca"]["key"]) == (role == "controlplane")
    assert "acceptedCAs" not in machine
    assert "hostname: 'off'" in text


def test_earlier_steps_leave_a_machine_that_is_further_as_it_is(pairs: tuple[KeyPair, ...]) -> None:
    old, new = pairs[:2]
    for text in (configuration(new, old), configuration(new)):
        assert after(Step.ACCEPT, text, Place.TALOS, pairs[:2]) == text
        assert after(Step.ISSUE, text, Place.TALOS, pairs[:2]) == text


def test_what_an_earlier_rotation_left_behind_goes_and_what_a_person_accepts_stays(pairs: tuple[KeyPair, ...]) -> None:
    first, second, third = pairs
    own = talos_authority(NOW)
    text = configuration(second, first, third, third, own)
    text = after(Step.ISSUE, after(Step.ACCEPT, text, Place.TALOS, pairs), Place.TALOS, pairs)
    assert found(text)[0] == crt(third)[0]
    assert found(after(Step.DROP, text, Place.TALOS, pairs))[1] == crt(own)


def test_a_machine_of_another_cluster_is_refused(pairs: tuple[KeyPair, ...]) -> None:
    with pytest.raises(Refused, match="none that this stack ever had"):
        after(Step.ACCEPT, configuration(talos_authority(NOW)), Place.TALOS, pairs)


def test_a_configuration_gets_another_token_once_and_keeps_all_else(pairs: tuple[KeyPair, ...]) -> None:
    text = configuration(pairs[0])
    changed = with_token("abcdef.0123456789abcdef", text)
    assert next(yaml.safe_load_all(changed)) == next(yaml.safe_load_all(text)) | {
        "cluster": {"token": "abcdef.0123456789abcdef"}
    }
    assert with_token("abcdef.0123456789abcdef", changed) == changed


def test_what_was_made_stays_and_a_client_is_made_of_the_newest_alone(pairs: tuple[KeyPair, ...]) -> None:
    first = {"crt": pairs[0].crt, "key": pairs[0].key}
    kubernetes = kubernetes_authority(NOW)
    given = {
        "talosFirst": first,
        "kubernetesFirst": {"crt": kubernetes.crt, "key": kubernetes.key},
        "tokenFirst": "abcdef.0123456789abcdef",
        "kubernetes": 0,
    }
    once = made({}, {"talos": 1, "token": 0, **given})
    twice = made({"talos": 1, **once}, {"talos": 2, "token": 1, **given})
    assert once["tokens"] == [given["tokenFirst"]] == twice["tokens"][:1] and len(twice["tokens"]) == 2
    assert once["talosPairs"][0] == first
    assert twice["talosPairs"][:2] == once["talosPairs"] and len(twice["talosPairs"]) == 3
    assert twice["talosClient"] != once["talosClient"]
    assert twice["kubernetesClient"] == once["kubernetesClient"] == {}, "that of the machine secrets serves"


@dataclass
class Way:
    """A rotation of the lab's cluster: what its machines had, and what they get."""

    lab: Lab
    talos: tuple[KeyPair, ...]
    kubernetes: tuple[KeyPair, ...]
    tokens: tuple[str, ...]
    said: list[str] = field(default_factory=list)

    @classmethod
    def of(cls, lab: Lab) -> "Way":
        """One more of each kind."""
        os, k8s, token = lab.secrets.os, lab.secrets.k8s, lab.secrets.bootstrap_token
        return cls(lab, (os, talos_authority(NOW)), (k8s, kubernetes_authority(NOW)), (token, new_token()))

    async def go(self, timeout: float = 60.0, leaving: Collection[str] = ()) -> None:
        machines = [Machine(name, self.lab.named(name).hardware.address) for name in NAMES]
        authorities = Authorities(self.talos, self.kubernetes)
        said = self.said.append
        await rotate(authorities, self.tokens, machines[:3], machines[3:], timeout, said, leaving=leaving)

    async def cut_short(self, words: str) -> None:
        """Go, and be interrupted as soon as something was said."""
        task = asyncio.create_task(self.go())
        await until(lambda: task.done() or any(words in line for line in self.said), words)
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        assert task.cancelled()

    def stands(self, place: Place) -> dict[str, tuple[str, tuple[str, ...]]]:
        sessions = {name: self.lab.named(name).session for name in NAMES}
        return {
            name: (trust_of(str(session.text), place).ca, trust_of(str(session.text), place).accepted)
            for name, session in sessions.items()
            if session
        }

    async def joins(self, token: str) -> bool:
        """Whether a kubelet could register its Node with a token."""
        session = self.lab.named("cp1").session
        assert session and isinstance(session.kubeapi, KubeApi)
        return await session.kubeapi.tokens.takes(token)

    async def let_in(self, name: str, authority: KeyPair, trusted: KeyPair) -> bool:
        client = client_certificate(authority)
        identity = Credentials(*(pem.encode() for pem in (trusted.crt, client.crt, client.key)))
        async with Client(self.lab.named(name).hardware.address, identity) as api:
            try:
                await api.version()
            except TalosError:
                return False
        return True


CUTS = (
    "accepts the new Talos",
    "has the new Talos CA, and still",
    "has the new Talos CA alone",
    "accepts the new Kubernetes",
    "has the new Kubernetes CA, and still",
    "has the new Kubernetes CA alone",
    "joins with the new bootstrap token",
)
"""What is said after a step of the first machine."""


@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize(
    "cuts",
    [pytest.param((*CUTS[1:6:3], CUTS[-1]), id="sample"), pytest.param(CUTS, marks=pytest.mark.exhaustive, id="all")],
)
async def test_all_are_rotated_and_runs_that_are_cut_short_go_on(cluster: Lab, cuts: tuple[str, ...]) -> None:
    way = Way.of(cluster)
    reboots = len(cluster.events("reboot"))
    old, new = way.talos
    for words in cuts:
        await way.cut_short(words)
    assert await way.joins(way.tokens[0]) and await way.joins(way.tokens[1]), "some machines have the old one yet"
    await way.go()
    assert [await way.joins(token) for token in way.tokens] == [False, True]
    sessions = [cluster.named(name).session for name in NAMES]
    assert {session.settings.cluster["token"] for session in sessions if session} == {way.tokens[1]}
    cluster.secrets = replace(cluster.secrets, os=new, k8s=way.kubernetes[1], bootstrap_token=way.tokens[1])
    assert set(way.stands(Place.TALOS).values()) == {(*crt(new), ())}
    assert set(way.stands(Place.KUBERNETES).values()) == {(*crt(way.kubernetes[1]), ())}
    for name in NAMES:
        assert await way.let_in(name, new, new)
        assert not await way.let_in(name, old, new)
        assert not await way.let_in(name, new, old)
    assert len(cluster.events("reboot")) == reboots
    assert cluster.events("violation") == [], "one API server restarts at a time, and no kubelet is locked out"
    assert len(cluster.events("apiserver-restart")) == 3 * 4, "three steps for the CA, and the token"
    dropped = [line.split()[0] for line in way.said if "Kubernetes CA alone" in line]
    assert dropped == ["w1", "cp1", "cp2", "cp3"]
    lines = len(way.said)
    await way.go()
    assert [line for line in way.said[lines:] if " new " in line] == []


@pytest.mark.asyncio(loop_scope="module")
async def test_a_rerun_changes_no_second_api_server_while_the_first_is_not_healthy(cluster: Lab) -> None:
    way = replace(Way.of(cluster), talos=(cluster.secrets.os,), tokens=())
    await way.cut_short("accepts the new Kubernetes")
    cluster.faults.set("cp1", "clock-skew", seconds=30)
    try:
        with pytest.raises(Refused, match="cp1"):
            await way.go(timeout=5)
    finally:
        cluster.faults.clear("cp1", "clock-skew")
    assert [name for name, (_, accepted) in way.stands(Place.KUBERNETES).items() if accepted] == ["cp1"]


@pytest.mark.asyncio(loop_scope="module")
async def test_a_dead_machine_stops_it_while_both_cas_are_good_unless_it_leaves(cluster: Lab) -> None:
    way = Way.of(cluster)
    old, new = way.talos
    await cluster.named("w1").power_off()
    with pytest.raises(Refused, match=r"w1 \(.*it to take its configuration"):
        await way.go(timeout=8)
    for name in NAMES[:3]:
        assert way.stands(Place.TALOS)[name] == (*crt(old), crt(new))
        assert await way.let_in(name, old, old) and await way.let_in(name, new, old)
    await way.go(timeout=20, leaving={"w1"})
    assert {way.stands(Place.TALOS)[name] for name in NAMES[:3]} == {(*crt(new), ())}
    assert any("w1" in line and "leaves the cluster: it is left out" in line for line in way.said)

"""Applying a machine config that needs a reboot: staging, draining, and resuming after an interruption."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from types import SimpleNamespace
from typing import Any, cast

import pulumi
import pytest
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.node.staged_config import stage_and_reboot, uncordon_node
from talos_stacks.lifecycle.rollout import health
from talos_stacks.machineconfig.impact import Impact, effects_of_texts, with_apply_mode
from talos_stacks.releases.compatibility import DEFAULT_TALOS
from talos_stacks.simulator.machine.services import status
from talos_stacks.topology import load
from tests.examples import lab_cluster
from tests.lifecycle.node.support import changed, has_config
from tests.lifecycle.stuck import stuck_on
from tests.lifecycle.talos_upgrade.support import PLANES, TalosUpgrade, configure
from tests.simulator.machine.lab import Lab, has_booted, until
from tests.simulator.machine.patches import SCHEMATIC

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture(autouse=True)
def without_pulumi_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    monkeypatch.setattr(health, "NODE_PROBE", WaitOptions(timeout=0.5))


@pytest.mark.parametrize("name", ["w1", "cp2"])
async def test_config_takes_effect_after_one_reboot(cluster: Lab, name: str) -> None:
    upgrade = TalosUpgrade(cluster, name)
    after_hook = await run_before_hook(upgrade, changed(upgrade, "one"))
    assert has_config(upgrade, "one")
    assert upgrade.count("reboot") == 1 and cluster.events("reboot", name)[-1]["mode"] == "powercycle"
    assert await upgrade.leftovers() == []
    await after_hook()
    assert await upgrade.leftovers(ignoring="") == []


async def test_next_update_removes_cordon_of_interrupted_update(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    task = asyncio.create_task(
        stage_and_reboot(upgrade.release, changed(upgrade, "two"), upgrade.lab.credentials(), upgrade.messages.append)
    )
    await until(lambda: upgrade.count("reboot"), "the reboot")
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    await until(lambda: upgrade.count("kubelet-joined"), "the node to recover")
    assert "unschedulable" in await upgrade.leftovers()
    assert await uncordon_node(upgrade.release, upgrade.lab.credentials(), WaitOptions())
    assert await upgrade.leftovers() == []
    assert has_config(upgrade, "two")


async def test_full_disk_leaves_the_node_unchanged_and_uncordoned(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    cluster.faults.set("w1", "full-disk")
    with pytest.raises(TalosError, match="no space left on device"):
        await stage_and_reboot(
            upgrade.release, changed(upgrade, "three"), upgrade.lab.credentials(), upgrade.messages.append
        )
    cluster.faults.clear("w1")
    assert not upgrade.count("reboot") and not has_config(upgrade, "three")
    assert await upgrade.leftovers() == []


async def run_before_hook(
    upgrade: TalosUpgrade, text: str, timeout: int = 600, mode: str = "auto"
) -> Callable[[], Awaitable[None]]:
    """Run the hook that precedes a config apply, and return the hook that follows it."""
    lab, names = upgrade.lab, (*PLANES, "w1")
    raw = lab_cluster()
    raw["network"] |= {"nodes": f"{lab.network}.0/24", "vip": lab.vip}
    raw["rollout"] = {"timeout": timeout, "rebootMode": "powercycle", "applyMode": mode}
    disk = raw["nodes"][0]["installDisk"]
    raw["nodes"] = [
        {"name": name, "role": "controlplane" if name in PLANES else "worker", "installDisk": disk}
        | {"address": lab.named(name).hardware.address}
        for name in names
    ]
    rollout = Rollout(load(raw), dict.fromkeys(names, SCHEMATIC), pulumi.Output.from_input(upgrade.lab.credentials()))
    gates = rollout.configuration_gates(pulumi.ResourceHook("told", lambda _: None))
    args: Any = SimpleNamespace(name=upgrade.machine.name, new_inputs={"machineConfigurationInput": text})
    await cast(Any, gates.before_update)[-1](args)
    return partial(cast(Any, gates.after_update)[-1], args)


@pytest.mark.parametrize(
    ("mode", "document", "reboots"),
    [
        ("auto", "kind: StaticHostConfig\nname: 192.0.2.1\nhostnames: [a]", False),
        ("reboot", "kind: StaticHostConfig\nname: 192.0.2.1\nhostnames: [a]", True),
        ("staged", "kind: EnvironmentConfig\nvariables: {SITE: north}", False),
        ("auto", "kind: EnvironmentConfig\nvariables: {SITE: north}", True),
    ],
)
async def test_predicted_reboots_are_those_in_the_journal(
    cluster: Lab, mode: str, document: str, reboots: bool
) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    assert upgrade.machine.session
    await configure(cluster, "w1")
    old = str(upgrade.machine.session.text)
    new = f"{old}\n---\napiVersion: v1alpha1\n{document}\n"
    (predicted,) = with_apply_mode(effects_of_texts(old, new, DEFAULT_TALOS.minor), mode, DEFAULT_TALOS.minor)
    after_hook = await run_before_hook(upgrade, new, mode=mode)
    await after_hook()
    assert (predicted.impact is Impact.REBOOT) == upgrade.count("reboot") == reboots


async def test_config_that_breaks_the_node_still_reaches_the_state(cluster: Lab) -> None:
    """The hook lets the apply proceed, so that the config is in the state and reverting it is a change."""
    upgrade = TalosUpgrade(cluster, "w1")
    gate = asyncio.create_task(run_before_hook(upgrade, changed(upgrade, "wrong")))
    with cluster.clock.paused():
        await until(
            lambda: upgrade.machine.session and upgrade.machine.session.stage == "rebooting", "the rebooting stage"
        )
        cluster.faults.set("w1", "hangs", stage=1)
    await gate
    assert has_config(upgrade, "wrong") and not has_booted(upgrade.machine) and await upgrade.leftovers() == []
    cluster.faults.clear("w1")
    await until(lambda: has_booted(upgrade.machine), "the node to recover")


async def test_previously_ready_node_must_become_ready_again(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    await until(
        lambda: upgrade.machine.session and not status.unmet_conditions(upgrade.machine.session), "the node to be ready"
    )
    with monkeypatch.context() as patch:
        after_hook = await run_before_hook(upgrade, changed(upgrade, "no-cni"), timeout=30)
        patch.setattr(status, "_unmet", lambda _: [("nodeReady", "the CNI is down")])  # its Lease is still renewed
        expected = r"for the node to be running and ready; last seen: the machine stage is running \(nodeReady"
        with stuck_on("nodeReady"), pytest.raises(NotReady, match=expected):
            await after_hook()
    await until(lambda: upgrade.count("kubelet-joined"), "the node to recover")


async def test_next_update_waits_for_pending_reboot_and_uncordons(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    upgrade, messages = TalosUpgrade(cluster, "w1"), list[str]()
    monkeypatch.setattr(pulumi.log, "info", lambda line, **_: messages.append(line))
    text = changed(upgrade, "four")
    task = asyncio.create_task(
        stage_and_reboot(upgrade.release, text, upgrade.lab.credentials(), upgrade.messages.append)
    )
    with cluster.clock.paused():
        await until(
            lambda: upgrade.machine.session and upgrade.machine.session.stage == "rebooting", "the rebooting stage"
        )
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        again = asyncio.create_task(run_before_hook(upgrade, text))
        await until(
            lambda: again.done() or any("the node to finish rebooting" in line for line in messages), "the gate"
        )
    await again
    assert has_config(upgrade, "four") and upgrade.count("reboot") == 1
    assert await upgrade.leftovers() == []

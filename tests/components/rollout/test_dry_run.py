"""A node rejects a config in a dry run, before the Talos provider can print the rejection with its secrets."""

import pytest

from components.rollout.dry_run import check_configuration
from talos_stacks.clients.talos import ApplyMode, TalosError
from talos_stacks.clients.talos.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import Machine
from tests.simulator.machine.conftest import lab
from tests.simulator.machine.test_life import start_machine

__all__ = ["lab"]
NEEDS_REBOOT = "machine:\n  env:\n    PASSWORD: hunter2\n"


async def test_dry_run_rejects_without_showing_secrets_or_applying(lab):
    node = Machine("a", (await start_machine(lab, "a", 11)).hardware.address)
    changed = lab.configuration("a", "controlplane", NEEDS_REBOOT)

    await check_configuration(node, changed, ApplyMode.STAGED, lab.credentials(), WaitOptions())
    with pytest.raises(TalosError, match=r"immediate mode.*set rollout\.applyMode to auto or staged") as caught:
        await check_configuration(node, changed, ApplyMode.NO_REBOOT, lab.credentials(), WaitOptions())
    assert "hunter2" not in str(caught.value)
    with pytest.raises(TalosError, match="nope"):
        await check_configuration(node, "machine:\n  nope: 1\n", ApplyMode.STAGED, lab.credentials(), WaitOptions())
    assert len(lab.events("configuration")) == 1

"""A node rejects a config in a dry run, before the Talos provider can print the rejection with its secrets."""

import pytest

from components.rollout.dry_run import check_configuration
from talos_stacks.clients.talos import ApplyMode, TalosError
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.spec import Machine
from tests.simulator.machine.conftest import lab
from tests.simulator.machine.test_life import up

__all__ = ["lab"]
NEEDS_REBOOT = "machine:\n  env:\n    PASSWORD: hunter2\n"


async def test_dry_run_rejects_without_showing_secrets_or_applying(lab):
    node = Machine("a", (await up(lab, "a", 11)).hardware.address)
    changed = lab.configuration("a", "controlplane", NEEDS_REBOOT)

    await check_configuration(node, changed, ApplyMode.STAGED, lab.credentials(), Patience())
    with pytest.raises(TalosError, match=r"immediate mode.*set rollout\.applyMode to auto or staged") as caught:
        await check_configuration(node, changed, ApplyMode.NO_REBOOT, lab.credentials(), Patience())
    assert "hunter2" not in str(caught.value)
    with pytest.raises(TalosError, match="nope"):
        await check_configuration(node, "machine:\n  nope: 1\n", ApplyMode.STAGED, lab.credentials(), Patience())
    assert len(lab.events("configuration")) == 1

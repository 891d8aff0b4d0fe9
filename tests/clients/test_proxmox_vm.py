"""Reading a VM from Proxmox VE's answers."""

from types import SimpleNamespace

import pytest

from talos_stacks.clients.proxmox_vm import observe_vm


@pytest.mark.parametrize(
    ("ha", "state"),
    [({"managed": 0}, None), ({"managed": 1, "state": None}, "started"), ({"managed": 1, "state": "error"}, "error")],
)
async def test_vm_is_managed_before_the_ha_manager_has_seen_it(ha, state):
    async def get(path, **_):
        return {"status": "running", "ha": ha} if path.endswith("/status/current") else []

    vm = await observe_vm(SimpleNamespace(get=get), "pve", 121)
    assert (vm.ha_state, vm.is_ha_managed) == (state, bool(ha["managed"]))

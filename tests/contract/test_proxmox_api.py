"""Replay requests to Proxmox VE 9.2.11 against the lab's fake, and compare the answers.

The recordings were made with the role from the guide, on directory datastores, with a stub for QEMU. They are trimmed
to the keys that the fake simulates, and a task's ID is replaced with ``UPID``, which stands for the latest task.
"""

import json
from pathlib import Path
from urllib.parse import quote, urlencode

import pytest
import yaml

from talos_stacks.clients.proxmox_vm import Drive
from talos_stacks.simulator.cloud.proxmox import Api
from talos_stacks.simulator.cloud.proxmox_config import parse_disk
from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.machine.http import Request
from tests.simulator.fake_providers.proxmox import TOKEN, FakeMachines

RECORDED = Path(__file__).parent / "recorded" / "proxmox-api"
DIRECTORY = {"type": "dir", "content": ["images"]}
SITE = {
    "hosts": ["pve1", "pve2"],
    "datastores": {
        **dict.fromkeys(("one", "two"), DIRECTORY),
        **dict.fromkeys(("nfs", "nfs2"), DIRECTORY | {"shared": True}),
        "only2": DIRECTORY | {"hosts": ["pve2"]},
        "local": {"type": "dir", "content": ["iso"]},
    },
}
COMPARED = ("scsi", "unused", "parent", "lock", "tags", "name", "cores", "memory")
INTERRUPTED = (
    "storage migration failed: copy failed: command '/usr/bin/qemu-img convert -p -n -f raw -O raw"
    " /srv/zfs/images/125/vm-125-disk-0.raw zeroinit:/srv/lvm/images/125/vm-125-disk-1.raw'"
    " failed: interrupted by signal"
)


def put(**values):
    return lambda state, vm: vm.update(values)


def end_task(**values):
    return lambda state, vm: vm["task"].update(ends=0, **values)


def start(state, vm):
    power.start(state, str(vm["has"]["vmId"]))


def fail_to_start(state, vm):
    with pytest.raises(ApiError, match="does not exist"):
        start(state, vm)


def turn_ssd_off(state, vm):
    """The first recorded configuration has the pending value, so the current one gets the flag back."""
    disk = next(disk for disk in vm["has"]["disks"] if disk["interface"] == "scsi0")
    vm["pending"] = {"scsi0": dict(disk)}
    disk["ssd"] = True


def unlock_and_protect(state, vm):
    del vm["lock"]
    vm["has"]["protection"] = True


def let_ha_fail(state, vm):
    for _ in range(5):
        power.run_ha(state, "171")
    vm["task"]["ends"] = 0


EVENTS = {
    "disk-changes": {},
    "ha-long-move": {0: put(ha=True, nextMove={"polls": 100}), 11: let_ha_fail},
    "ha-restart": {2: put(ha=True), 14: start, 19: lambda state, vm: power.run_ha(state, "170")},
    "interrupted-move": {
        4: put(nextMove={"polls": 100}),
        25: end_task(),
        38: put(nextMove={"polls": 100}),
        48: end_task(error=INTERRUPTED),
    },
    "pending-applied-first": {0: turn_ssd_off},
    "pending-grow": {0: turn_ssd_off, 16: start},
    "pending-move": {0: turn_ssd_off},
    "refusals": {0: put(lock="backup"), 10: unlock_and_protect},
    "running-move": {20: fail_to_start},
    "snapshot-move": {0: put(snapshots=["before"])},
    "tag-access": {},
}
"""What happened outside the recorded requests, by recording and by the step that it precedes."""


class Replay:
    def __init__(self, folder, name):
        self.steps = [json.loads(line) for line in (RECORDED / f"{name}.jsonl").read_text().splitlines()]
        self.store, self.task = Store(folder / "proxmox.json"), ""
        self.api = Api(self.store, dict)
        first = next(step for step in self.steps if step.get("path", "").endswith("/config") and is_merged(step))
        self.number = first["path"].split("/")[4]
        with self.store.transaction() as state:
            state["vms"][self.number] = stored_vm(int(self.number), first["body"]["data"])

    async def send(self, method, path, **parameters):
        target = f"/api2/json{path.replace('UPID', quote(self.task, safe=''))}?{urlencode(parameters)}"
        response = await self.api.answer(Request(method, target, {"authorization": f"PVEAPIToken={TOKEN}"}))
        body = response.json() if response.body else None
        if body and isinstance(body["data"], str):
            self.task, body["data"] = body["data"], "UPID"
        return response.status, body


def is_merged(step):
    """Return whether a step reads the configuration with its pending values, or a VM that has none."""
    return step["method"] == "GET" and ("current" not in step["params"] or "/170/" in step["path"])


def stored_vm(vm_id, config):
    drives = {key: text for key, text in config.items() if key.startswith(("scsi", "efidisk"))}
    has = {
        "vmId": vm_id,
        "disks": [parse_disk(key, text) | {"size": Drive.parse(text).size} for key, text in drives.items()],
        "tags": config["tags"].split(";"),
        "cpu": {"cores": config["cores"]},
        "memory": {"dedicated": int(config["memory"])},
    }
    return {"node": "pve1", "name": config["name"], "running": True, "machine": False, "uuid": "u", "has": has}


def comparable(path, data, recorded):
    """Reduce an answer to what the recording has kept."""
    if path.endswith("/pending"):
        return {entry["key"]: entry for entry in data if entry["key"].startswith(COMPARED)}
    if path.endswith("/config"):
        return {key: value for key, value in data.items() if key.startswith(COMPARED)}
    if isinstance(data, list):
        return [comparable(path, item, other) for item, other in zip(data, recorded, strict=True)]
    return {key: data.get(key) for key in recorded}


@pytest.fixture
def describe_site(tmp_path, monkeypatch):
    def describe(**changes):
        (tmp_path / "site.yaml").write_text(yaml.safe_dump(SITE | changes))
        monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))

    describe()
    return describe


@pytest.mark.parametrize("name", sorted(path.stem for path in RECORDED.iterdir()))
async def test_fake_answers_as_proxmox_ve_did(name, tmp_path, describe_site):
    if name == "tag-access":
        describe_site(options={"user-tag-access": {"user-allow": "existing"}})
    replay, events = Replay(tmp_path, name), dict(EVENTS[name])
    for step in replay.steps:
        with replay.store.transaction() as state:
            vm = state["vms"][replay.number]
            if event := events.pop(step["step"], None):
                event(state, vm)
            if step.get("note", "").endswith("powers off"):
                vm["running"] = False
        if "note" in step:
            continue
        status, body = await replay.send(step["method"], step["path"], **step["params"])
        expected = step["body"]
        if step["method"] == "GET" and status == step["status"] == 200:
            body, expected = (comparable(step["path"], each["data"], expected["data"]) for each in (body, expected))
        assert (status, body) == (step["status"], expected), step["step"]
    assert not events


async def test_ha_acts_only_after_its_task_has_ended(tmp_path, describe_site):
    replay, path = Replay(tmp_path, "ha-restart"), "/nodes/pve1/qemu/170/status"

    async def statuses():
        return [(await replay.send("GET", f"{path}/current"))[1]["data"]["status"] for _ in range(3)]

    with replay.store.transaction() as state:
        state["vms"]["170"] |= {"ha": True, "running": False}
    assert await statuses() == ["stopped", "running", "running"]
    await replay.send("POST", f"{path}/shutdown")
    assert await statuses() == ["running", "stopped", "stopped"]
    await replay.send("POST", f"{path}/start")
    assert await statuses() == ["stopped", "running", "running"]


async def test_guests_of_a_dead_host_keep_their_name_and_status(tmp_path, describe_site):
    replay = Replay(tmp_path, "refusals")
    await power.take_down(replay.store, FakeMachines(), "pve1")
    [guest] = (await replay.send("GET", "/cluster/resources", type="vm"))[1]["data"]
    assert (guest["name"], guest["status"]) == ("w-126", "running")
    assert await replay.send("GET", "/nodes/pve1/qemu/126/config") == (595, None)


async def test_unused_volume_is_attached_again_with_its_size(tmp_path, describe_site):
    replay, path = Replay(tmp_path, "ha-restart"), "/nodes/pve1/qemu/170/config"
    before = (await replay.send("GET", path))[1]["data"]
    await replay.send("POST", path, delete="scsi1")
    volume = (await replay.send("GET", path))[1]["data"]["unused0"]
    await replay.send("POST", path, scsi1=f"{volume},serial=data")
    assert (await replay.send("GET", path))[1]["data"] == before

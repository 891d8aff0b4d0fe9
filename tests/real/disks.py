"""The steps that ask for disks that the machines do not have. They write to no disk, and containers skip them."""

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_disks
from tests.real.expectations import StepSkippedError, expect, expect_failure
from tests.real.run import Run
from tests.real.settings import NODES, WORKER

_MISSING_DISK = "/dev/disk/by-id/life-cycle-missing"
_VOLUME_PATCH = """\
apiVersion: v1alpha1
kind: UserVolumeConfig
name: life-cycle
provisioning:
  diskSelector: { match: '%s && !system_disk' }
  minSize: 900TiB
"""
_NO_DISK = 'disk.serial == "life-cycle"'
_OPAQUE = "size(bytes(disk.serial)) > 999"
"""The hardware check cannot evaluate this selector, so Talos gets the volume and fails it."""


async def wrong_install_disk(run: Run) -> str:
    async with Client(run.cluster.addresses[WORKER], None) as client:
        disks = [disk.dev_path for disk in await read_disks(client) if not disk.readonly]
    if not disks:
        raise StepSkippedError("the worker has no disks")
    with run.project.edit() as cluster:
        cluster["nodes"][NODES.index(WORKER)]["installDisk"] = _MISSING_DISK
    try:
        expect_failure(await run.project.up(check=False), "installDisk", _MISSING_DISK, *disks)
    finally:
        with run.project.edit() as cluster:
            cluster["nodes"] = run.settings.cluster["nodes"]
    for node in NODES:
        error = await run.cluster.maintenance_error(node)
        expect(not error, str(error))
    return "`up` listed the worker's disks, and all machines are still in maintenance mode"


async def failed_volume(run: Run) -> str:
    if not (await run.cluster.query(read_disks, [WORKER]))[WORKER]:
        raise StepSkippedError("the worker has no disks")
    project, file = run.project, run.project.patch_file("worker/96-volume.yaml")
    try:
        file.write_text(_VOLUME_PATCH % _NO_DISK)
        expect_failure(await project.up(check=False), "the hardware check failed", "volume u-life-cycle")
        file.write_text(_VOLUME_PATCH % _OPAQUE)
        quoted = "volume u-life-cycle: is in phase failed: no disks matched"
        expect_failure(await project.up(check=False), quoted)
        expect_failure(await project.talos_stacks("status", check=False), quoted)
    finally:
        file.unlink()
        await project.up()
    return "`up` rejected one volume before the apply; `up` and `status` quoted Talos's error for another"

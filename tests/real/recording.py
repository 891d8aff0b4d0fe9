"""Steps that write the recordings of tests/contract again."""

from collections.abc import Callable
from pathlib import Path

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.engine.cluster.running_configs import read_talosconfig
from talos_stacks.lifecycle.health.local_etcd import LocalEtcd, read_local_etcd
from talos_stacks.machineconfig import installer, make_plan
from talos_stacks.machinery.releases.versions import read_version
from tests.contract.calls import ADMIN, ETCD_BACKUP, OPERATOR, READER, Inputs
from tests.contract.recorder import Document, record, write
from tests.real.expectations import eventually, expect
from tests.real.run import Run
from tests.real.settings import CONTROL_PLANES, SURVIVOR, WORKER

_ROLES = (ADMIN, OPERATOR, READER, ETCD_BACKUP)


async def record_healthy(run: Run) -> str:
    """Record the etcd leader and the worker. Save credentials and configurations for the other recording steps."""
    for role in _ROLES:
        file = str(_talosconfig_file(run, role))
        await run.project.talos_stacks("access", "--role", role, "--lifetime", "7d", "--out", file, "--force")
    for node, configuration in (await run.cluster.query(Client.machine_configuration)).items():
        _configuration_file(run, node).write_text(configuration)
    statuses = await run.cluster.query(Client.etcd_status, CONTROL_PLANES)
    leaders = [node for node, status in statuses.items() if status.leader == status.member_id]
    expect(leaders, "etcd has no leader")
    recordings = [await _record(run, "controlplane-healthy", leaders[0]), await _record(run, "worker-healthy", WORKER)]
    await run.cluster.wait_until_healthy()
    return await _write(run, recordings)


async def record_quorum_lost(run: Run) -> str:
    return await _write(run, [await _record(run, "controlplane-quorum-lost", SURVIVOR)])


async def record_new_machine(run: Run) -> str:
    """Take one machine from maintenance mode to a failed bootstrap, and reset it."""

    async def wait_for_etcd(test: Callable[[LocalEtcd], object]) -> None:
        async def check() -> None:
            async with _admin(run) as client:
                services, etcd = await client.services(), await read_local_etcd(client)
            expect("kubelet" in services and services["kubelet"].up, f"the kubelet on {SURVIVOR} is not healthy")
            expect(test(etcd), f"on {SURVIVOR}, {etcd}")

        await eventually(check, run.cluster.timeout)

    recordings = [await _record(run, "maintenance", SURVIVOR)]
    await wait_for_etcd(lambda etcd: etcd.awaits_bootstrap)
    recordings.append(await _record(run, "controlplane-before-bootstrap", SURVIVOR))
    await wait_for_etcd(lambda etcd: etcd.failure)
    recordings.append(await _record(run, "controlplane-bootstrap-recover-without-snapshot", SURVIVOR))
    written = await _write(run, recordings)
    async with _admin(run) as client:
        with ignore_lost_connection():
            await client.reset(graceful=False, reboot=True, labels=("STATE", "EPHEMERAL"))
    await run.cluster.wait_for_maintenance([SURVIVOR])
    return written


async def _record(run: Run, state: str, node: str) -> Document:
    file = _configuration_file(run, node)
    expect(file.exists(), f"{file} is missing; the step record-healthy writes it")
    plan = make_plan(run.project.cluster(), patches=run.project.root / "patches")
    image = installer(plan.topology.image_factory, "metal", plan.schematics[node].id, plan.topology.versions.talos)
    inputs = Inputs(file.read_text(), image)
    credentials = {role: read_talosconfig(_talosconfig_file(run, role)) for role in _ROLES}
    return await record(state, run.cluster.addresses[node], credentials, inputs, machine="")


async def _write(run: Run, recordings: list[Document]) -> str:
    """Describe the machine afterwards: before Talos 1.13, maintenance mode does not report a version."""
    async with _admin(run) as client:
        version = await client.version()
    folder = run.settings.recordings / str(read_version(version.tag).contract)
    machine = f"machined {version.tag}, {version.mode} mode"
    files = [write(recording | {"machine": machine}, folder) for recording in recordings]
    return f"wrote {', '.join(file.name for file in files)} into {folder}"


def _admin(run: Run) -> Client:
    """Return a client that matches the saved configurations, also after the CA rotation."""
    return Client(run.cluster.addresses[SURVIVOR], read_talosconfig(_talosconfig_file(run, ADMIN)), name=SURVIVOR)


def _talosconfig_file(run: Run, role: str) -> Path:
    return run.project.folder / f"recorded-{role.replace(':', '-')}.talosconfig"


def _configuration_file(run: Run, node: str) -> Path:
    return run.project.folder / f"recorded-{node}.yaml"

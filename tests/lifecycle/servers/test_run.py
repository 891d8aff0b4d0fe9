"""The Redfish client and the guards before a boot, against sushy-tools with its own fake systems."""

import hashlib
import ssl
from contextlib import nullcontext
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace
from unittest.mock import AsyncMock

import bcrypt
import pytest
from sushy_tools.emulator.main import app
from werkzeug.serving import make_server

from talos_stacks.clients.image_factory import ImageFactory
from talos_stacks.clients.redfish import Redfish, RedfishError
from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import Severity
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.servers import ServerControl
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.platforms.bare_metal.bmc import connect, diagnose_bmcs
from talos_stacks.platforms.bare_metal.servers import POWER_CYCLE, Answer, BootStep
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.pki import new_ca, server_context
from talos_stacks.topology import load
from tests.advice.following import own_command
from tests.advice.reading import named_in
from tests.cli.machines import add_data_disk
from tests.lifecycle.servers.support import SECRETS, cluster_with
from tests.serving import serve_in_thread
from tests.simulator.machine.lab import until

pytestmark = pytest.mark.slow

RUNNING, OFF = "4c4c4544-0042-3510-8052-b4c04f4e3a01", "4c4c4544-0042-3510-8052-b4c04f4e3a02"
OTHER = "4c4c4544-0042-3510-8052-b4c04f4e3a03"


@pytest.fixture(scope="module")
def emulator(tmp_path_factory):
    folder, ca = tmp_path_factory.mktemp("bmc"), new_ca("site")
    digest = bcrypt.hashpw(SECRETS["bmcPassword"].encode(), bcrypt.gensalt(4)).decode()
    (folder / "users").write_text(f"{SECRETS['bmcUsername']}:{digest}\n")
    systems = [{"uuid": uuid, "name": power, "power_state": power} for uuid, power in ((RUNNING, "On"), (OFF, "Off"))]
    settings = {"FAKE_DRIVER": True, "FAKE_SYSTEMS": systems, "STATE_DIR": str(folder), "AUTH_FILE": folder / "users"}
    app.configure(extra_config={f"SUSHY_EMULATOR_{key}": value for key, value in settings.items()})
    pair, requests = ca.issue("bmc", [SERVER_AUTH], hosts=["127.0.0.1"]), []

    def answer(request, respond):
        requests.append(request["REQUEST_METHOD"])
        return app(request, respond)

    server = make_server("127.0.0.1", 0, answer, threaded=True, ssl_context=server_context(pair))
    fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(pair.crt.decode())).hexdigest()
    with serve_in_thread(server):
        origin = f"https://127.0.0.1:{server.port}"
        yield SimpleNamespace(origin=origin, fingerprint=fingerprint, ca=ca.crt.decode(), requests=requests)


@pytest.fixture
def bmc(emulator):
    """Return the stack file's `bmc` of a system."""
    emulator.requests.clear()
    return lambda uuid: {"url": f"{emulator.origin}/redfish/v1/Systems/{uuid}", "fingerprint": emulator.fingerprint}


def client(bmc, **secrets):
    return connect(load(cluster_with(bmc)).nodes[1].bmc, SECRETS | secrets)


def topology_in(lab, bmc, name="small"):
    cluster = cluster_with(bmc, nodes=f"{lab.network}.0/24", gateway=f"{lab.network}.1")
    for node, octet in zip(cluster["nodes"], (11, 21), strict=True):
        node["address"] = f"{lab.network}.{octet}"
    return load(cluster | {"name": name})


def worker_control(lab, topology):
    return ServerControl(topology, topology.nodes[1], SECRETS, lab.credentials(), WaitOptions(timeout=30))


def test_certificate_is_accepted_by_its_fingerprint_or_its_ca(emulator, bmc, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:9")
    with_colons = bytes.fromhex(emulator.fingerprint).hex(":").upper()
    for trust in ({"fingerprint": with_colons}, {"ca": emulator.ca}):
        server = client({"url": bmc(OFF)["url"], **trust}).read()
        assert (server.uuid, server.is_off) == (OFF, True)


@pytest.mark.parametrize("trust", [{}, {"fingerprint": "ab" * 32}, {"ca": new_ca("other").crt.decode()}])
def test_unverified_bmc_gets_no_request_and_its_fingerprint_is_shown(emulator, bmc, trust):
    with pytest.raises(RedfishError, match=emulator.fingerprint):
        client({"url": bmc(OFF)["url"], **trust}).read()
    assert emulator.requests == []


def test_errors_name_the_fix_and_never_the_password(emulator, bmc):
    with pytest.raises(RedfishError, match="rejects the credentials") as raised:
        client(bmc(OFF), bmcPassword="wrong-password").read()
    assert "wrong-password" not in str(raised.value)
    count = len(emulator.requests)
    with pytest.raises(RedfishError, match="rejects the credentials"):  # Another attempt could lock the account.
        client(bmc(OFF), bmcPassword="wrong-password").read()
    assert count and len(emulator.requests) == count
    with pytest.raises(RedfishError, match=r"add the path of the system to bmc\.url"):
        client(bmc(OFF) | {"url": emulator.origin}).read()
    with pytest.raises(RedfishError, match=r"check bmc\.url"):
        client(bmc(OTHER)).read()


def test_only_the_named_image_is_ejected(bmc, tmp_path, monkeypatch):
    class Images(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"image")

    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    redfish = client(bmc(OFF))
    with serve_in_thread(HTTPServer(("127.0.0.1", 0), Images)) as url:
        redfish.insert(f"{url}/rescue.iso")
    redfish.eject("talos")
    assert redfish.inserted_images() == [f"{url}/rescue.iso"]
    redfish.eject("rescue")
    assert redfish.inserted_images() == []


async def test_machine_at_the_address_must_be_the_server_of_the_bmc(lab, emulator, bmc):
    await lab.in_maintenance("worker", 21, uuid=RUNNING)
    assert await worker_control(lab, topology_in(lab, bmc(RUNNING))).plan(may_boot=True) is None
    wrong = topology_in(lab, bmc(OFF))
    with pytest.raises(OperationError, match=f"its BMC manages .*{OFF}, but Talos at its address reports .*{RUNNING}"):
        await worker_control(lab, wrong).plan(may_boot=True)
    (diagnosis,) = await diagnose_bmcs(wrong, SECRETS, ["small-worker"])
    assert (diagnosis.severity, diagnosis.hint) == (Severity.ERROR, "correct its address or bmc.url")
    assert set(emulator.requests) == {"GET"}


async def test_confirmation_does_not_cut_the_power_of_another_node(lab, emulator, bmc, monkeypatch):
    machine = await lab.in_maintenance("small-controlplane", 11, uuid=RUNNING)
    await lab.apply(machine, lab.configuration("small-controlplane"))
    await until(lambda: machine.session and machine.session.found_installation, "the installed system to boot")
    await until(lambda: lab.is_reachable(machine), "the control plane to respond")
    monkeypatch.setenv(POWER_CYCLE, "small-worker")
    with pytest.raises(OperationError, match="its BMC manages the server of the node small-controlplane"):
        await worker_control(lab, topology_in(lab, bmc(RUNNING))).plan(may_boot=True)
    with pytest.raises(OperationError, match="its BMC manages the server of the node small-controlplane"):
        await worker_control(lab, topology_in(lab, bmc(RUNNING))).boot(BootStep.POWER_CYCLE)
    assert set(emulator.requests) == {"GET"}


@pytest.mark.parametrize("returns", [True, False])
async def test_silent_node_is_asked_again_before_a_power_cut(lab, bmc, monkeypatch, returns):
    silent = TalosError("small-controlplane", Code.UNAVAILABLE, "no route")
    answers = {"small-controlplane": [silent, "" if returns else silent], "small-worker": [silent]}

    async def identity_mismatch(_, name):
        answer = answers[name].pop(0)
        if answer is silent:
            raise silent
        return answer

    monkeypatch.setattr("talos_stacks.lifecycle.servers.identity_mismatch", identity_mismatch)
    monkeypatch.setattr(ServerControl, "_client", lambda _, node, __: nullcontext(node.name))
    monkeypatch.setattr(ServerControl, "_answer", AsyncMock(return_value=Answer.NOTHING))
    monkeypatch.setattr(ServerControl, "_prepare_boot", AsyncMock())
    monkeypatch.setattr("talos_stacks.lifecycle.servers.has_ready_node", AsyncMock(return_value=False))
    monkeypatch.setenv(POWER_CYCLE, "small-worker")
    topology, lines = topology_in(lab, bmc(RUNNING)), []
    options = WaitOptions(timeout=0.5, report=lines.append)
    control = ServerControl(topology, topology.nodes[1], SECRETS, lab.credentials(), options, deployed=answers)
    if returns:
        with pytest.raises(OperationError, match="its BMC manages the server of the node small-controlplane"):
            await control.plan(may_boot=True)
    else:
        assert await control.plan(may_boot=True) is BootStep.POWER_CYCLE
        assert "does not manage the server of small-controlplane: no route" in lines[0]


async def boot_with_old_config(lab, hostname, monkeypatch):
    """Run the worker's server with the config of a node, as if the ISO had loaded it from the disk."""
    machine = await lab.in_maintenance("worker", 21, uuid=RUNNING)
    await lab.apply(machine, lab.configuration(hostname))
    await until(lambda: machine.session and machine.session.found_installation, "the installed system to boot")
    for step in ("_start_iso", "_wait_for_bmc", "_start_blank"):
        monkeypatch.setattr(ServerControl, step, AsyncMock())


async def test_advice_wipes_only_the_system_disk_of_an_earlier_node(lab, bmc, monkeypatch):
    await boot_with_old_config(lab, "earlier", monkeypatch)
    topology, partitions = topology_in(lab, bmc(RUNNING), "demo"), lab.named("worker").partitions
    add_data_disk(lab.named("worker"))
    data = partitions.add("/dev/sdb", "u-data", 1 << 30)
    with pytest.raises(OperationError, match=r"hostname is earlier, not small-worker.*wipes its system disk") as error:
        await worker_control(lab, topology).boot(BootStep.BOOT)
    assert not lab.events("reset")
    _, option, node = own_command(str(error.value), "up")
    assert option == "--power-cycle"
    monkeypatch.setenv(POWER_CYCLE, node)
    await worker_control(lab, topology).boot(BootStep.BOOT)
    await until(lambda: lab.events("reset") and not partitions.system_disk, "the reset")
    assert list(partitions) == [data]


@pytest.mark.parametrize(
    ("cluster", "hostname", "is_confirmed", "error"),
    [
        ("demo", "small-worker", False, ""),
        ("demo", "small-controlplane", True, "its BMC manages the server of the node small-controlplane"),
        ("copy", "small-worker", True, "its cluster is demo, not copy"),
    ],
)
async def test_old_config_is_wiped_only_if_it_is_this_nodes(
    lab, bmc, monkeypatch, cluster, hostname, is_confirmed, error
):
    await boot_with_old_config(lab, hostname, monkeypatch)
    monkeypatch.setenv(POWER_CYCLE, "small-worker" if is_confirmed else "")
    control = worker_control(lab, topology_in(lab, bmc(RUNNING), cluster))
    if error:
        with pytest.raises(OperationError, match=error):
            await control.boot(BootStep.BOOT)
        assert not lab.events("reset")
    else:
        await control.boot(BootStep.BOOT)
        await until(lambda: lab.events("reset"), "the reset")


@pytest.mark.parametrize("is_same_disk", [True, False])
async def test_only_the_checked_installation_is_wiped_after_its_name_changed(lab, bmc, monkeypatch, is_same_disk):
    old, data = Disk("/dev/sda", serial="OLD"), Disk("/dev/sdb", serial="DATA")
    machine = await lab.in_maintenance("worker", 21, uuid=RUNNING, disks=(old, data))
    machine.partitions.make_system_disk(old.name)
    for step in ("_prepare_boot", "_power_off", "_start_blank"):
        monkeypatch.setattr(ServerControl, step, AsyncMock())
    monkeypatch.setattr(Redfish, "inserted_images", lambda _: [""])

    async def swap_names():
        disks = replace(old, name=data.name), replace(data, name=old.name)
        machine.hardware = replace(machine.hardware, disks=disks)
        if is_same_disk:
            machine.partitions.rename_disks({old.name: data.name})

    with nullcontext() if is_same_disk else pytest.raises(OperationError, match="saw it on the disk with serial OLD"):
        await worker_control(lab, topology_in(lab, bmc(RUNNING))).prepare_installation(swap_names)
    assert [entry["serials"] for entry in lab.events("erased")] == [["OLD"]] * is_same_disk


async def test_earlier_installation_is_wiped_although_the_first_probe_gets_no_answer(lab, bmc, monkeypatch):
    machine = await lab.in_maintenance("worker", 21, uuid=RUNNING, disks=(Disk("/dev/sda", serial="OLD"),))
    machine.partitions.make_system_disk("/dev/sda")
    for step in ("_prepare_boot", "_power_off", "_start_blank"):
        monkeypatch.setattr(ServerControl, step, AsyncMock())
    monkeypatch.setattr(Redfish, "inserted_images", lambda _: [""])
    monkeypatch.setattr(ServerControl, "_answer", AsyncMock(side_effect=[Answer.NOTHING, Answer.MAINTENANCE]))
    await worker_control(lab, topology_in(lab, bmc(RUNNING))).prepare_installation(AsyncMock())
    assert [entry["serials"] for entry in lab.events("erased")] == [["OLD"]]


async def wipe_by_hand(machine, disk):
    """Wipe a disk from another system, and boot the ISO."""
    await machine.power_off()
    machine.wipe([disk])
    await machine.power_on()
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance mode")


async def test_advice_frees_a_server_with_the_leftover_disk_of_another_node(lab, bmc, monkeypatch):
    await boot_with_old_config(lab, "small-controlplane", monkeypatch)
    machine, control = lab.named("worker"), worker_control(lab, topology_in(lab, bmc(RUNNING), "demo"))
    add_data_disk(machine)
    data = machine.partitions.add("/dev/sdb", "u-data", 1 << 30)
    with pytest.raises(OperationError, match="wipe it yourself, which erases its /var"):
        await control.boot(BootStep.BOOT)
    await wipe_by_hand(machine, machine.partitions.system_disk)
    await control.boot(BootStep.BOOT)
    assert list(machine.partitions) == [data] and not lab.events("reset")


async def boot_beside_an_installation(lab, monkeypatch, *others):
    """Run the ISO on the worker's server, which has Talos on the disk OLD. Return it and its data partition."""
    disks = Disk("/dev/sda", serial="OLD"), Disk("/dev/sdb", serial="DATA"), *others
    machine = await lab.in_maintenance("worker", 21, uuid=RUNNING, disks=disks)
    machine.partitions.make_system_disk("/dev/sda")
    for step in ("_prepare_boot", "_power_off", "_start_iso"):
        monkeypatch.setattr(ServerControl, step, AsyncMock())
    monkeypatch.setattr(Redfish, "inserted_images", lambda _: [""])
    return machine, machine.partitions.add("/dev/sdb", "u-data", 1 << 30)


async def test_advice_names_the_serial_of_a_disk_that_talos_does_not_wipe(lab, bmc, monkeypatch):
    machine, data = await boot_beside_an_installation(lab, monkeypatch)
    monkeypatch.setattr(releases, "MAINTENANCE_WIPE", 99)
    control = worker_control(lab, topology_in(lab, bmc(RUNNING)))
    with pytest.raises(OperationError, match="wipe that disk yourself, which erases its /var") as error:
        await control.prepare_installation(AsyncMock())
    serial = named_in(str(error.value), r"\(serial (\w+)")
    (disk,) = [disk for disk in machine.hardware.disks if disk.serial == serial]
    await wipe_by_hand(machine, disk.name)
    await control.prepare_installation(AsyncMock())
    assert list(machine.partitions) == [data]


async def test_advice_finds_a_second_installation_by_its_partition(lab, bmc, monkeypatch):
    machine, data = await boot_beside_an_installation(lab, monkeypatch, Disk("/dev/sdc", serial="OLDER"))
    finds_another = AsyncMock(side_effect=lambda: machine.partitions.make_system_disk("/dev/sdc"))
    monkeypatch.setattr(ServerControl, "_start_iso", finds_another)
    control = worker_control(lab, topology_in(lab, bmc(RUNNING)))
    with pytest.raises(OperationError, match=r"possibly on another disk.*erases its /var") as error:
        await control.prepare_installation(AsyncMock())
    partition = machine.partitions.find(named_in(str(error.value), r"with the partition (\w+)"))
    await wipe_by_hand(machine, partition.disk)
    await control.prepare_installation(AsyncMock())
    assert list(machine.partitions) == [data]


async def test_advice_of_doctor_lets_up_boot_a_server_that_runs_something_else(lab, bmc, monkeypatch):
    monkeypatch.setattr(ServerControl, "_prepare_boot", AsyncMock())
    topology = topology_in(lab, bmc(RUNNING))
    (diagnosis,) = await diagnose_bmcs(topology, SECRETS, ["small-worker"])
    assert "over the data on its install disk" in diagnosis.hint
    with pytest.raises(OperationError, match="it was left alone"):
        await worker_control(lab, topology).plan(may_boot=True)
    _, option, node = own_command(diagnosis.hint, "up")
    assert option == "--power-cycle"
    monkeypatch.setenv(POWER_CYCLE, node)
    assert await worker_control(lab, topology).plan(may_boot=True) is BootStep.POWER_CYCLE


async def test_bmc_of_a_configured_node_is_not_contacted(lab, emulator, bmc):
    assert await worker_control(lab, topology_in(lab, bmc(OFF))).plan(may_boot=False) is None
    assert emulator.requests == []


async def test_doctor_blocks_on_a_configured_node_that_is_off(lab, bmc):
    (diagnosis,) = await diagnose_bmcs(topology_in(lab, bmc(OFF)), SECRETS, [])
    assert diagnosis.severity == Severity.ERROR
    assert "replace small-worker`, which erases its system disk" in diagnosis.hint


async def test_mirror_is_checked_before_a_boot_and_discovery_keeps_the_halt(lab, emulator, bmc, monkeypatch):
    statuses, paths, lines = [206, 200, 302, 404], [], []

    class Mirror(BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path)
            self.send_response(statuses.pop(0) if self.headers["Range"] else 400)
            self.end_headers()

    monkeypatch.setenv("no_proxy", "*")
    with serve_in_thread(HTTPServer(("127.0.0.1", 0), Mirror)) as url:
        topology = topology_in(lab, bmc(OFF) | {"isoMirror": f"{url}/talos/"})
        stock = Schematic.of(topology.images["default"]).id
        monkeypatch.setattr(ImageFactory, "register", AsyncMock(return_value=stock))
        monkeypatch.setattr(ImageFactory, "build", AsyncMock())
        control = ServerControl(topology, topology.nodes[1], SECRETS, None, WaitOptions(report=lines.append))
        for warnings in range(3):
            assert await control.plan(may_boot=True) is BootStep.BOOT
            assert len(lines) == warnings
        with pytest.raises(OperationError, match=f"isoMirror lacks {url}/talos/image/.*; copy https://"):
            await control.plan(may_boot=True)
    assert set(paths) == {f"/talos/image/{stock}/{topology.versions.talos}/metal-amd64.iso"}
    assert set(emulator.requests) == {"GET"}

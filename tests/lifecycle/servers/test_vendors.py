"""The requests that sushy sends for each vendor. The fake BMC fails as Ironic's source and Lenovo's manual describe."""

import json
from urllib.parse import urlsplit

import pytest
import requests

from talos_stacks.clients import redfish
from talos_stacks.clients.redfish import Redfish, RedfishError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.servers import ServerControl
from talos_stacks.topology import load
from tests.lifecycle.servers.support import SECRETS, cluster_with

SYSTEM, MANAGER, ISO = "/redfish/v1/Systems/1", "/redfish/v1/Managers/1", "http://mirror.invalid/talos.iso"
IMPORT = {"Oem": {"#OemManager.ImportSystemConfiguration": {"target": "/import"}}}


def link(path):
    return {"@odata.id": path}


def failure(status, text):
    return status, {"error": {"code": "Base", "@Message.ExtendedInfo": [{"MessageId": text, "Message": text}]}}


class FakeBmc:
    """Records each write, and gives it the next of ``answers``. An ejection shows only after two more reads."""

    def __init__(self, vendor, firmware="7.10", slots=("1", "2"), actions=IMPORT):
        self.writes, self.answers, self.ejecting = [], [], {}
        boot = {"BootSourceOverrideMode": "UEFI", "BootSourceOverrideTarget@Redfish.AllowableValues": ["Cd", "UsbCd"]}
        links = {"VirtualMedia": link("/media"), "Links": {"ManagedBy": [link(MANAGER)]}}
        power = {"PowerState": "Off", "Actions": {"#ComputerSystem.Reset": {"target": "/reset"}}}
        self.resources = {
            "/redfish/v1": {"RedfishVersion": "1.6.0"},
            SYSTEM: {"Manufacturer": vendor, "Boot": boot, **power, **links},
            MANAGER: {"ManagerType": "BMC", "FirmwareVersion": firmware, "Actions": actions},
            "/media": {"Members": [link(f"/{slot}") for slot in slots]},
        }
        for slot in slots:
            targets = {f"#VirtualMedia.{verb}Media": {"target": f"/{slot}/{verb}"} for verb in ("Insert", "Eject")}
            self.resources[f"/{slot}"] = {"Id": slot, "MediaTypes": ["CD"], "Inserted": False, "Actions": targets}
        self.client = Redfish("https://bmc.invalid", SYSTEM, "user", "hunter22", ca=None, fingerprint="ab" * 32)

    @property
    def paths(self):
        return [path for path, _ in self.writes]

    def send(self, request, **_):
        response, path = requests.Response(), urlsplit(request.url).path.rstrip("/")
        response.status_code, body = self._read(path) if request.method == "GET" else self._write(path, request.body)
        response._content, response.request, response.url = json.dumps(body).encode(), request, request.url
        return response

    def _read(self, path):
        if self.ejecting.get(path):
            self.resources[path]["Inserted"] = self.ejecting[path].pop(0)
        return 200, {"Id": "1", "Name": "fake", **self.resources[path]}

    def _write(self, path, body):
        self.writes.append((path, json.loads(body or "{}")))
        if path.endswith("/Eject"):
            self.ejecting[path.removesuffix("/Eject")] = [True, True, False]
        return self.answers.pop(0) if self.answers else (200, {})


@pytest.fixture
def fake(monkeypatch):
    def create(*args, **kwargs):
        bmc = FakeBmc(*args, **kwargs)
        monkeypatch.setattr(redfish._VerifyingAdapter, "send", bmc.send)
        return bmc

    monkeypatch.setattr(redfish, "_RETRY_SECONDS", 0)
    return create


@pytest.mark.parametrize("firmware", ["1.20.25.00", "2.86.86.86", "5.10.50.00", "6.00.30.00", "7.10.30.00"])
def test_only_idrac_6_and_7_get_the_standard_override(fake, firmware):
    bmc = fake("Dell Inc.", firmware)
    bmc.client.boot_once(from_cd=True)
    assert bmc.paths == [SYSTEM if firmware[0] in "67" else "/import"]


def test_idrac_without_its_own_action_is_rejected_without_a_change(fake):
    bmc = fake("Dell Inc.", "2.30", actions={})
    with pytest.raises(RedfishError, match="update the BMC's firmware"):
        bmc.client.check_can_boot()
    assert bmc.writes == []


@pytest.mark.parametrize("answer", [failure(400, "LC068"), (200, {"TaskStatus": "Critical"})])
def test_pending_or_failed_dell_job_is_an_error_and_powers_nothing_on(fake, answer):
    bmc = fake("Dell Inc.", "5.10")
    bmc.answers = [answer]
    with pytest.raises(RedfishError, match="job queue"):
        bmc.client.boot_once(from_cd=True)
    assert bmc.paths == ["/import"]


def test_insertion_waits_for_the_ejection_and_retries_the_same_drive(fake):
    bmc = fake("Dell Inc.", slots=("2", "1"))
    bmc.resources["/1"]["Inserted"], bmc.answers = True, [(200, {}), failure(500, "busy")]
    bmc.client.insert(ISO)
    assert (bmc.paths, bmc.ejecting) == (["/1/Eject", "/1/Insert", "/1/Insert"], {"/1": []})


def test_lenovo_keeps_its_console_media_and_reports_the_first_error(fake):
    bmc = fake("Lenovo", slots=("Remote1", "RDOC1", "EXT1", "EXT2"))
    bmc.resources["/Remote1"]["Inserted"], bmc.answers = True, [failure(400, "no download"), failure(400, "other")]
    with pytest.raises(RedfishError, match="no download"):
        bmc.client.insert(ISO)
    assert (bmc.paths, bmc.client.inserted_images()) == (["/EXT1/Insert", "/EXT2/Insert"], [])


def test_console_media_is_not_taken_for_the_iso(fake):
    bmc = fake("HPE")
    bmc.resources["/2"] |= {"Inserted": True, "ConnectedVia": "Applet"}
    bmc.client.eject("talos")
    assert bmc.client.inserted_images() == bmc.writes == []


@pytest.mark.parametrize(("vendor", "mode"), [("Supermicro", "UEFI"), ("ASRockRack", "UEFI"), ("HPE", None)])
def test_override_outlasts_the_self_test_and_has_the_mode_only_where_needed(fake, vendor, mode):
    bmc = fake(vendor)
    bmc.answers = [failure(400, "UnableToModifyDuringSystemPOST")] * 13
    bmc.client.boot_once(from_cd=True)
    assert [body["Boot"].get("BootSourceOverrideMode") for _, body in bmc.writes] == [mode] * 14


@pytest.mark.parametrize(("vendor", "enabled"), [("Supermicro", "Once"), ("Lenovo", None)])
def test_unchanged_override_frequency_is_repeated_only_where_needed(fake, vendor, enabled):
    bmc = fake(vendor)
    bmc.resources[SYSTEM]["Boot"]["BootSourceOverrideEnabled"] = "Once"
    bmc.client.boot_once(from_cd=True)
    assert [body["Boot"].get("BootSourceOverrideEnabled") for _, body in bmc.writes] == [enabled]


def test_bmc_without_the_boot_source_is_rejected_unless_it_has_its_own_action(fake):
    bmc = fake("Dell Inc.", "5.10")
    bmc.resources[SYSTEM]["Boot"]["BootSourceOverrideTarget@Redfish.AllowableValues"] = ["Pxe", "Hdd"]
    bmc.client.check_can_boot()
    bmc.resources[SYSTEM]["Manufacturer"] = "HPE"
    with pytest.raises(RedfishError, match="does not offer the boot source Cd"):
        bmc.client.check_can_boot()
    assert bmc.writes == []


def test_power_on_is_repeated_until_an_idrac_has_settled(fake):
    bmc = fake("Dell Inc.", "1.20")
    bmc.answers = [failure(409, "ActionParameterValueConflict")] * 20
    bmc.client.set_power(on=True)
    assert bmc.writes == [("/reset", {"ResetType": "On"})] * 21


@pytest.mark.parametrize("status", [400, 409])
def test_rejected_power_request_is_an_error_only_in_another_state(fake, status):
    bmc = fake("Dell Inc.")
    bmc.answers = [failure(status, "not now")] * 2
    bmc.client.set_power(on=False)
    with pytest.raises(RedfishError, match="not now"):
        bmc.client.set_power(on=True)


@pytest.mark.parametrize(
    ("reported", "is_own"),
    [
        ({"ImageName": "ubuntu.iso"}, False),
        ({"Image": "http://other.invalid/metal-amd64.iso", "ImageName": "metal-amd64.iso"}, False),
        ({"ImageName": "metal-amd64.iso"}, True),
        ({"Image": "metal-amd64.iso"}, True),
        ({}, True),
    ],
)
async def test_media_without_a_url_is_recognized_by_its_file_name(fake, reported, is_own):
    bmc = fake("HPE")
    bmc.resources["/2"] |= {"Inserted": True, **reported}
    topology = load(cluster_with({"url": f"https://bmc.invalid{SYSTEM}"}))
    await ServerControl(topology, topology.nodes[1], SECRETS, None, WaitOptions(timeout=60)).eject()
    assert bmc.paths == (["/2/Eject"] if is_own else [])

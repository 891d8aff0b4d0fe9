"""The recorder captures exchanges and keeps no secret."""

import json

from tests.contract.calls import ADMIN, Inputs
from tests.contract.recorder import record, write


async def test_recording_has_the_exchanges_and_no_secret(lab, tmp_path):
    machine = await lab.in_maintenance("a", 11)
    inputs = Inputs(lab.configuration("a"), "example.com/installer:v1.13.9", timeout=60)
    credentials = {ADMIN: lab.credentials()}
    recording = await record("maintenance", machine.hardware.address, credentials, inputs, machine="simulator")
    text = write(recording, tmp_path / "v1.13").read_text()
    wire = {(call["as"], call["call"]): call["wire"][0] for call in json.loads(text)["calls"]}
    assert wire["none", "version"]["code"] == "OK"
    assert (wire["none", "reboot"]["code"], wire["none", "reboot"]["text"]) == ("PERMISSION_DENIED", "not authorized")
    assert wire[ADMIN, "version"]["transport"].startswith("UNAUTHENTICATED")
    assert wire["none", "apply"]["request"]["data"] == f"<{len(inputs.configuration)} bytes removed>"
    assert wire["none", "dry_same"]["answers"][0]["messages"][0]["mode_details"].endswith("@@ <diff removed>")
    assert lab.secrets.trustd_token not in text
    assert "LS0tLS1CRUdJTi" not in text  # the start of a PEM block in base64

"""A platform revokes the credential of a stack that the real Pulumi deploys."""

import json
import uuid

import pytest

from talos_stacks.simulator.cloud.objectstorage import scaleway_keys
from talos_stacks.simulator.fake_providers.store import REVOKED_CREDENTIALS
from talos_stacks.state.resource import replace_strings
from tests.docs.outputs import assert_documented
from tests.e2e.support.new_stack import WORKER, new_stack
from tests.e2e.support.rehearsal import Rehearsal, first_json

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]
DESTROY = ("destroy", "--yes", "--skip-preview", "--ignore-protect")


def revoke(lab, token_id):
    with (lab.run.folder / REVOKED_CREDENTIALS).open("a") as file:
        file.write(f"{token_id}\n")


def set_token(lab, token_id):
    token = f"{token_id}={uuid.uuid4()}"
    assert lab.execute("pulumi", "config", "set", "--secret", "proxmoxApiToken", stdin=token).returncode == 0
    return token


def test_replaced_token_serves_the_drift_job_a_saved_plan_and_a_destroy(tmp_path):
    with new_stack(tmp_path, "proxmox") as (lab, _):
        lab.up()
        lab.node(WORKER)["memory"] = 12288
        lab.save()
        # Only the provider reads this variable, so the update passes the program's checks before it fails.
        failed = lab.command("env", "LAB_PROXMOX_TOKEN=none", "pulumi", "up", "--yes", "-f", fails=True)
        assert "the platform rejects proxmoxApiToken" in failed, failed
        revoke(lab, "lab@pve!talos")

        token, before = set_token(lab, "lab@pve!second"), lab.state()
        drift = lab.cli_result("preview", "--refresh")
        assert drift.returncode == 2 and "current credential" in drift.stdout, drift
        assert "outdated credential" in lab.save_plan()
        assert lab.state() == before
        assert_documented("credential-stored", lab.apply_plan())
        assert token not in json.dumps(lab.state())

        revoke(lab, "lab@pve!second")
        set_token(lab, "lab@pve!third")
        assert "talos-stacks recover" in lab.pulumi(*DESTROY, fails=True) and lab.journal("reset") == []
        lab.cli("recover")
        lab.pulumi(*DESTROY)
        assert lab.state() == [] and lab.journal("violation") == []


def outdate_scaleway_key(lab):
    """The lab's Scaleway has only one key, so the state gets an older one."""
    old = str(uuid.uuid4())
    exported = first_json(lab.pulumi("stack", "export", "--show-secrets"))
    outdated = replace_strings(exported, {scaleway_keys(lab.run)["scalewaySecretKey"]: old})
    assert lab.execute("pulumi", "stack", "import", stdin=json.dumps(outdated)).returncode == 0
    revoke(lab, old)


def test_foundation_survives_a_new_key_and_a_new_backend(tmp_path):
    with Rehearsal(tmp_path, "staging-foundation").deployed() as lab:
        outdate_scaleway_key(lab)
        assert "denied authentication" in lab.pulumi("refresh", "--yes", "--skip-preview", fails=True)
        assert "current credential" in lab.cli("preview", "--refresh")
        assert "stored" in lab.wrapped_pulumi("refresh", "--yes", "--skip-preview")

        export, backend = str(tmp_path / "state.json"), tmp_path / "new-backend"
        backend.mkdir()
        lab.pulumi("stack", "export", "--file", export)
        moved = ("env", f"PULUMI_BACKEND_URL=file://{backend}", "pulumi")
        lab.command(*moved, "stack", "init", "staging-foundation", "--secrets-provider", "passphrase")
        lab.command(*moved, "stack", "import", "--file", export)
        lab.command(*moved, "preview", "--expect-no-changes")

        outdate_scaleway_key(lab)
        destroyed = lab.cli_result("destroy", "--yes")
        assert destroyed.returncode == 0 and "stored" in destroyed.stderr, destroyed

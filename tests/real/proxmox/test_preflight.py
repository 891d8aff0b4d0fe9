"""What stops a run on Proxmox VE before its first step. The host is simulated, and no test opens a connection."""

import io
import os
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.proxmox import Client, ProxmoxError
from tests.cli.updates import Keyboard
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import SECRETS, Site
from tests.e2e.support.small import small_cluster
from tests.real import __main__ as suite
from tests.real.proxmox import preflight
from tests.real.proxmox.steps import CONTROL_PLANE
from tests.real.settings import WORKER
from tests.simulator.proxmox_api import proxmox_api
from tests.versions import KUBERNETES, NEXT_TALOS_PATCH, TALOS

pytestmark = pytest.mark.slow

NEIGHBOR = small_cluster("proxmox")
LISTENING = {("10.30.0.111", 50000), ("10.30.0.111", 6443)}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A host on which another cluster runs."""
    neighbor = Deployment(Site("proxmox", tmp_path_factory.mktemp("host")))
    neighbor.up(NEIGHBOR)
    return neighbor.site


@pytest.fixture
def run(site, tmp_path, monkeypatch, capsys):
    """Return a function that runs the suite up to its first step."""
    (tmp_path / "token").write_text(SECRETS["proxmoxApiToken"])
    monkeypatch.setattr(preflight, "_is_listening", AsyncMock(side_effect=lambda *server: server in LISTENING))
    monkeypatch.setattr("tests.real.project.plugins.find_plugin", lambda *_: tmp_path / "plugin")
    monkeypatch.setattr(suite, "_run_steps", steps := AsyncMock(return_value=0))
    monkeypatch.setattr("sys.stdin", io.StringIO())
    defaults = {
        "REAL_PROXMOX_URL": NEIGHBOR["platform"]["endpoint"],
        "REAL_PROXMOX_HOST": "pve",
        "REAL_PROXMOX_DATASTORE": "local-lvm",
        "REAL_PROXMOX_TOKEN_FILE": str(tmp_path / "token"),
        "REAL_PROXMOX_VM_IDS": "9001,9002",
        "REAL_CONTROL_PLANES": "10.30.0.11",
        "REAL_WORKER": "10.30.0.21",
        "REAL_VIP": "10.30.0.10",
        "REAL_SUBNET": NEIGHBOR["network"]["nodes"],
        "REAL_GATEWAY": NEIGHBOR["network"]["gateway"],
        "REAL_TALOS": TALOS,
        "REAL_TALOS_UPGRADE": NEXT_TALOS_PATCH,
        "REAL_KUBERNETES": KUBERNETES,
        "REAL_FOLDER": str(tmp_path / "work"),
        "REAL_ERASE": "yes",
    }
    for name in [name for name in os.environ if name.startswith("REAL_")]:
        monkeypatch.delenv(name)

    def run(**variables):
        for name, value in (defaults | variables).items():
            monkeypatch.setenv(name, value)
        with proxmox_api(site.path, NEIGHBOR):
            code = suite.main()
        assert (code, steps.called) in ((0, True), (2, False))
        out, err = capsys.readouterr()
        return SimpleNamespace(has_begun=steps.called, out=out, err=err)

    return run


def test_run_begins_only_after_the_confirmation(run, monkeypatch):
    assert "set REAL_ERASE=yes" in run(REAL_ERASE="").err
    monkeypatch.setattr("sys.stdin", Keyboard("yes\n"))
    declined = run(REAL_ERASE="")
    assert not declined.has_begun and "Not confirmed" in declined.err
    assert f"VM 9001  10.30.0.11  {CONTROL_PLANE}\n  VM 9002  10.30.0.21  {WORKER}" in declined.out
    monkeypatch.setattr("sys.stdin", Keyboard("erase\n"))
    assert run(REAL_ERASE="").has_begun


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("REAL_PROXMOX_VM_IDS", "9001,111", "pve already has guest 111 (small-controlplane), disk local-lvm:vm-111-"),
        ("REAL_WORKER", "10.30.0.111", "10.30.0.111 already answers on port 50000"),
        ("REAL_VIP", "10.30.0.111", "10.30.0.111 already answers on port 6443"),
        ("REAL_PROXMOX_HOST", "pve2", '"pve2" is not an online host; name one of these: pve'),
    ],
)
def test_new_run_rejects_what_the_host_lacks_or_another_cluster_has(run, variable, value, message):
    result = run(**{variable: value})
    assert not result.has_begun and f"{variable}: {message}" in result.err


@pytest.mark.parametrize(("status", "variable"), [(401, "REAL_PROXMOX_TOKEN_FILE"), (None, "REAL_PROXMOX_URL")])
def test_failed_login_names_the_variable_to_correct(run, monkeypatch, status, variable):
    monkeypatch.setattr(Client, "hosts", AsyncMock(side_effect=ProxmoxError(status, "no")))
    result = run()
    assert not result.has_begun and result.err.startswith(f"{variable}: ")

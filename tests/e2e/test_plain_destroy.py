"""Plain Pulumi deploys and destroys a small cluster on each platform, in a cloud from outside its gateway."""

from contextlib import contextmanager

import pytest

from tests.cli.new_answers import OUTSIDE
from tests.e2e.support.new_stack import CONTROL_PLANE_PORT, VIP_PORT, WORKER, WORKER_PORT, new_stack, open_ports

pytestmark = pytest.mark.stack
DESTROY = ("destroy", "--yes", "--skip-preview", "--non-interactive")


@contextmanager
def deployed(folder, platform, **answers):
    with new_stack(folder, platform, **answers) as (lab, _):
        lab.up()
        yield lab


def assert_destroys(lab, *command):
    output = lab.pulumi(*command)
    assert "warning" not in output, output
    assert lab.state() == [] and open_ports(lab) == set() and lab.journal("violation") == []
    assert len(set(lab.machines_with("reset"))) == 2


@pytest.mark.smoke
def test_destroy_deletes_nothing_or_everything(tmp_path):
    with deployed(tmp_path, "proxmox") as lab:
        urns = [item["urn"] for item in lab.state()]
        (kubeconfig,) = [urn for urn in urns if urn.endswith("::kubeconfig")]
        lab.pulumi(*DESTROY, "--exclude-protected")
        assert "are protected" in lab.pulumi(*DESTROY, "--continue-on-error", fails=True)
        lab.pulumi("state", "unprotect", "--yes", kubeconfig)
        assert "are protected" in lab.pulumi(*DESTROY, "--exclude-protected", fails=True)
        lab.pulumi("state", "unprotect", "--yes", "--all")
        for command in (
            ("pulumi", *DESTROY, "--target", f"**::{WORKER}", "--target-dependents", "--continue-on-error"),
            ("env", f"PULUMI_OPTION_EXCLUDE=**::{WORKER}", "pulumi", *DESTROY),
        ):
            assert "would leave a part of the cluster" in lab.command(*command, fails=True)
        assert {item["urn"] for item in lab.state()} == {*urns} and lab.journal("reset") == []
        assert_destroys(lab, "destroy", "--yes")


@pytest.mark.exhaustive
def test_bare_metal_is_destroyed_one_node_at_a_time_after_a_refresh(tmp_path):
    with deployed(tmp_path, "bare-metal") as lab:
        assert_destroys(lab, *DESTROY, "--ignore-protect", "--refresh", "--parallel", "1")


@pytest.mark.exhaustive
def test_openstack_forwards_stay_open_until_the_destroy(tmp_path):
    with deployed(tmp_path, "openstack", **OUTSIDE) as lab:
        assert open_ports(lab) == {CONTROL_PLANE_PORT, WORKER_PORT, VIP_PORT, 40111}
        assert_destroys(lab, *DESTROY, "--ignore-protect")


@pytest.mark.exhaustive
def test_scaleway_ports_are_open_only_for_updates_and_resets(tmp_path):
    with deployed(tmp_path, "scaleway") as lab:
        for_kubectl = {40006}
        assert open_ports(lab) == for_kubectl
        since = len(lab.journal())
        assert f"{WORKER} was not refreshed" in lab.pulumi("refresh", "--yes", "--skip-preview")
        lab.pulumi("destroy", "--preview-only", "--ignore-protect")
        assert "port-opened" not in {entry["event"] for entry in lab.journal()[since:]}

        lab.topology["allowSchedulingOnControlPlanes"] = True
        lab.node(WORKER)["retire"] = True
        lab.save()
        lab.up("--refresh")
        assert lab.machines_with("reset") == [WORKER] and open_ports(lab) == for_kubectl
        assert_destroys(lab, *DESTROY, "--ignore-protect")

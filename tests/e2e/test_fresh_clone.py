"""Plain Pulumi in a fresh clone, without our package, its metadata or our command."""

import re
import shlex
import shutil
from contextlib import contextmanager

import pytest

from tests.docs.pages import blocks
from tests.documents import document
from tests.e2e.support.clone import Clone
from tests.e2e.support.rehearsal import UP, Rehearsal, first_json
from tests.e2e.support.small import small_cluster
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.smoke]
SYSCTL = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {vm.max_map_count: '262177'}\n"


@pytest.fixture(scope="module")
def clone(tmp_path_factory, engine):
    return Clone(tmp_path_factory.mktemp("clone"), engine)


def set_secrets_as_told(clone, lab, stack):
    """Run the commands that the first preview suggests, with the credentials of the simulated platform."""
    output = clone.pulumi("preview", fails=True)
    credentials = first_json(lab.pulumi("config", "--json", "--show-secrets", "--stack", stack))
    hints = set(re.findall(r"`(pulumi config set --secret (\w+)[^`]*)`", output))
    assert hints, output
    for command, key in hints:
        clone.command(*shlex.split(command), stdin=credentials[f"talos-stacks:{key}"]["value"])


def deploy(clone, lab):
    """Preview and deploy the selected stack."""
    clone.pulumi("preview")
    assert lab.journal("configuration") == [] and lab.journal("port-opened") == []
    clone.pulumi(*UP)
    names = {node["name"] for node in first_json(clone.pulumi("stack", "output", "--json"))["nodes"]}
    eventually(lambda: set(lab.machines_with("kubelet-joined")) == names, what="the join of every kubelet")
    assert len(lab.journal("etcd-bootstrap")) == 1 and lab.journal("violation") == []


def destroy(clone):
    clone.pulumi("state", "unprotect", "--all", "--yes")
    clone.pulumi("destroy", "--yes")
    assert not first_json(clone.pulumi("stack", "export"))["deployment"].get("resources")


@contextmanager
def broken_kubelet(clone, node):
    """Give a node of prod a flag with which its kubelet does not start, and waive the check that knows this one."""
    stack_file, patch = clone.folder / "Pulumi.prod.yaml", clone.folder / f"patches/node/{node}/90-kubelet.yaml"
    original = stack_file.read_text()
    patch.parent.mkdir()
    patch.write_text(document("KubeletConfig", extraArgs={"no-such-flag": "x"}))
    waiver = "    waivers: [{ check: unknown-argument, reason: a broken kubelet }]\n"
    stack_file.write_text(original.replace("    nodes:\n", f"{waiver}    nodes:\n"))
    try:
        yield
    finally:
        stack_file.write_text(original)
        shutil.rmtree(patch.parent)


def readme_tree():
    """Yield a pattern for the URN of each resource in the README's tree."""
    kinds = []
    for line in blocks("README.md", "text")[0].text.splitlines():
        kind = re.search(r"\w+", line)
        kinds[kind.start() // 3 :] = [kind[0]]
        yield "::" + r"\$".join(f"[^:]+:[^:]+:{name}" for name in kinds) + "::"


def test_clone_has_nothing_but_the_dependencies(clone):
    packages = clone.command(".venv/bin/python", "-m", "pip", "list", "--disable-pip-version-check").replace("_", "-")
    assert "pulumiverse-talos" in packages
    assert "talos-stacks" not in packages and "pytest" not in packages
    clone.command("sh", "-c", "PATH=.venv/bin:$PATH; command -v talos-stacks", fails=True)


def test_small_stack_is_created_changed_and_destroyed(clone, tmp_path):
    lab = Rehearsal(tmp_path)
    lab.topology = small_cluster("proxmox")
    for vm_id, node in enumerate(lab.topology["nodes"], 901):  # the example homelab has the default IDs
        node["vmId"] = vm_id
    lab.save()
    shutil.copy(lab.project / "Pulumi.lab.yaml", clone.folder / "Pulumi.small.yaml")
    with clone.on_machines_of(lab):
        clone.pulumi("stack", "init", "small")
        set_secrets_as_told(clone, lab, "lab")
        deploy(clone, lab)

        since = len(lab.journal())
        patch = clone.folder / "patches/worker/90-sysctl.yaml"
        patch.parent.mkdir(exist_ok=True)
        patch.write_text(SYSCTL)
        try:
            assert "262177" in clone.pulumi("preview", "--save-plan", "plan.json")
            clone.pulumi(*UP, "--plan", "plan.json")
            assert lab.machines_with("configuration", since) == ["small-worker"]
            clone.pulumi("preview", "--expect-no-changes")
        finally:
            patch.unlink()

        clone.pulumi("destroy", "--yes", "--skip-preview", fails=True)
        assert lab.journal("erased") == []
        destroy(clone)
        assert lab.machines() == {}


def test_prod_is_deployed_broken_reverted_and_destroyed(clone, tmp_path):
    lab = Rehearsal(tmp_path, "prod")
    with clone.on_machines_of(lab):
        clone.pulumi("stack", "init", "prod")
        deploy(clone, lab)
        state = clone.pulumi("stack", "export")
        assert [path for path in readme_tree() if not re.search(path, state)] == []

        with broken_kubelet(clone, "worker-10"):
            assert "kubelet to be healthy" in clone.pulumi(*UP, fails=True)
            assert "worker-10: it has not passed its health gate" in clone.pulumi(*UP, fails=True)
        assert "not verified" not in clone.pulumi(*UP)

        destroy(clone)
        assert set(lab.machines_with("erased")) == {node["name"] for node in lab.topology["nodes"]}


@pytest.mark.needs("versitygw")
def test_staging_and_its_foundation_are_previewed_deployed_and_destroyed(clone, tmp_path):
    lab = Rehearsal(tmp_path, "staging")
    with clone.on_machines_of(lab):
        clone.pulumi("stack", "init", "staging")
        set_secrets_as_told(clone, lab, "staging")
        assert "`pulumi up --stack staging-foundation`" in clone.pulumi("preview", fails=True)
        clone.pulumi("stack", "init", "staging-foundation")
        set_secrets_as_told(clone, lab, "staging-foundation")
        clone.pulumi("up", "--yes")

        clone.pulumi("stack", "select", "staging")
        deploy(clone, lab)
        assert len(lab.journal("port-shut")) == len(lab.journal("port-opened")) > 0
        destroy(clone)
        assert lab.machines() == {}
        assert len(lab.journal("port-shut")) == len(lab.journal("port-opened"))

        clone.pulumi("stack", "select", "staging-foundation")
        destroy(clone)


@pytest.mark.exhaustive
@pytest.mark.parametrize("stack", ["homelab", "openstack"])
def test_other_shipped_stack_is_deployed_and_destroyed(clone, tmp_path, stack):
    lab = Rehearsal(tmp_path, stack)
    with clone.on_machines_of(lab):
        clone.pulumi("stack", "init", stack)
        set_secrets_as_told(clone, lab, stack)
        deploy(clone, lab)
        destroy(clone)
        assert lab.machines() == {}

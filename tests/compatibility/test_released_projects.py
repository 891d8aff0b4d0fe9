"""The stack files and patches of every release render the machine configs that the release rendered."""

import json
import shutil
import subprocess
from importlib.metadata import version
from itertools import product

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.compatibility.releases import (
    FORMAT_1,
    FORMAT_2,
    FORMAT_3,
    FORMAT_4,
    FORMAT_6,
    FORMAT_10,
    FORMAT_12,
    since,
    unpack,
)

pytestmark = pytest.mark.slow

EXAMPLES = ("homelab", "lab", "openstack", "prod", "staging", "takeover")
STACKS = [
    *((FORMAT_1, stack) for stack in ("homelab", "lab", "prod")),
    *product((FORMAT_2, *since(FORMAT_3)), EXAMPLES),
    *product(since(FORMAT_4), ("racks",)),
    *product(since(FORMAT_6), ("hosts",)),
    *product(since(FORMAT_12), ("remote",)),
]


@pytest.fixture
def format_1(tmp_path):
    return unpack(FORMAT_1, tmp_path) / "project"


def assert_renders_released_configs(project, stack):
    assert main(["render", "--project", str(project), "--stack", stack, "--no-origins"]) == 0
    files = project.parent.glob(f"final/{stack}/*")
    # Without a state, a Scaleway node is a new one. test_released_states.py shows that a deployed one is unchanged.
    texts = {file.stem: file.read_text().replace("/scaleway-installer/", "/nocloud-installer/") for file in files}
    released = {name: list(yaml.safe_load_all(text)) for name, text in texts.items()}
    rendered = project.glob(f"out/{stack}/*/final.yaml")
    assert released
    for cluster in (documents[0]["cluster"] for documents in released.values() if stack == "staging"):
        # An intended change: the Secret is written through the Kubernetes API, with the same content.
        for manifest in [item for item in cluster.get("inlineManifests", ()) if item["name"] == "scaleway-credentials"]:
            cluster["inlineManifests"].remove(manifest)
            written = json.loads((project / "out/staging/kubernetes-secrets.json").read_text())
            assert written["items"] == [yaml.safe_load(manifest["contents"])]
    current = {file.parent.name: list(yaml.safe_load_all(file.read_text())) for file in rendered}
    for documents in current.values() if stack == "prod" and "cilium-hubble" not in str(released) else ():
        # The upgrade notes name this rule, which admits pods to Hubble.
        documents[:] = [document for document in documents if document.get("name") != "cilium-hubble"]
    for documents in released.values() if stack == "mine" else ():
        # The upgrade notes name this change. The other projects have their own copy of the built-in patch.
        narrow_etcd_subnets(documents)
    assert current == released


def narrow_etcd_subnets(documents):
    address = documents[0]["machine"]["certSANs"][0]
    for section in (documents[0]["cluster"].get("etcd", {}), *documents):
        if "advertisedSubnets" in section:
            section["advertisedSubnets"] = [f"{address}/32"]


@pytest.mark.parametrize(("release", "stack"), STACKS)
def test_machine_configs_are_unchanged(release, stack, tmp_path):
    assert_renders_released_configs(unpack(release, tmp_path) / "project", stack)


@pytest.mark.parametrize("release", since(FORMAT_6))
def test_project_that_new_wrote_keeps_its_machine_configs_before_and_after_an_update(release, tmp_path):
    project = unpack(release, tmp_path) / "new"
    assert_renders_released_configs(project, "mine")
    assert main(["update", "--project", str(project), "--yes"]) == 0
    assert json.loads((project / "talos-stacks.json").read_text())["version"] == version("talos-stacks")
    assert_renders_released_configs(project, "mine")


@pytest.mark.parametrize("release", since(FORMAT_6))
def test_update_leaves_no_call_of_a_removed_command(release, tmp_path):
    project = unpack(release, tmp_path) / "new"
    if release not in since(FORMAT_12):  # These releases left it to the user to copy the workflows.
        shutil.copytree(project / "pipelines/github", project / ".github/workflows")
    assert main(["update", "--project", str(project), "--yes"]) == 0
    assert not (project / "stacks.mk").exists() and make_targets(project) == ["help", "setup"]
    assert not (project / "pipelines/github").exists()
    assert ".venv/bin/talos-stacks rehearse" in (project / ".github/workflows/validate.yml").read_text()


def make_targets(project):
    listing = subprocess.check_output(["make", "--silent", "help"], cwd=project, text=True)
    return [line.split()[0] for line in listing.splitlines()]


def append(path, text):
    path.write_text(path.read_text() + text)


def test_changed_makefile_loses_only_its_include(tmp_path):
    project = unpack(FORMAT_10, tmp_path) / "new"
    append(project / "Makefile", "ours: ## our own target\n\ttrue\n")
    assert main(["update", "--project", str(project), "--yes"]) == 0
    assert not (project / "stacks.mk").exists() and make_targets(project) == ["help", "setup", "check", "ours"]


@pytest.mark.parametrize(("name", "text"), [("stacks.mk", "# ours\n"), ("Makefile", "-include ours.mk stacks.mk\n")])
def test_aliases_stay_if_the_user_has_changed_or_included_them(name, text, tmp_path):
    project = unpack(FORMAT_10, tmp_path) / "new"
    append(project / name, text)
    assert main(["update", "--project", str(project), "--yes"]) == 0
    assert (project / "stacks.mk").exists() and "setup" in make_targets(project)


def test_old_template_variables_warn_with_their_successor(format_1, capsys):
    assert main(["check", "--project", str(format_1), "--stack", "prod", "--without-secrets"]) == 0
    warnings = capsys.readouterr().err
    assert "patches/all/20-network.yaml.j2:2: facts.interface is deprecated; use facts.link.name" in warnings
    assert "29-firewall.yaml.j2:12: facts.ingress.talos_api is deprecated; use facts.ingress.rules" in warnings


def test_waiver_with_the_key_rule_waives_its_check(format_1, capsys):
    (format_1 / "patches/worker/70-taint.yaml").write_text("machine: {nodeTaints: {a: 'b:NoSchedule'}}\n")
    check = ["check", "--project", str(format_1), "--stack", "lab"]
    assert main(check) == 2
    with (format_1 / "Pulumi.lab.yaml").open("a") as file:
        file.write("    waivers: [{ rule: worker-taint, reason: a controller removes it }]\n")
    assert main(check) == 0
    assert 'waivers[0].rule: is deprecated; rename it to "check"' in capsys.readouterr().err


def test_diff_reads_a_rendering_of_format_1(format_1, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    for folder in (old, new):
        assert main(["render", "--project", str(format_1), "--stack", "lab", "--out", str(folder)]) == 0
    (old / "rendering.json").write_text('{"stack": "lab", "secrets": "masked"}')
    assert main(["diff", "--project", str(format_1), "--from", str(old), "--to", str(new)]) == 0

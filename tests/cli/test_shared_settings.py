"""The commands on a stack that extends a shared file."""

from pathlib import Path

import pytest

from talos_stacks.engine.saved_plans import digest_each_file
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.workspace.editing import set_cluster_value
from talos_stacks.simulator.lab.history import digest_inputs
from tests.advice.reading import named_in
from tests.cli.support import Run
from tests.pipelines.gitlab import clone
from tests.projects import share_settings
from tests.versions import CONTRACT, KUBERNETES, NEXT_KUBERNETES_PATCH, PREVIOUS_CONTRACT, TALOS

pytestmark = pytest.mark.slow


@pytest.fixture
def shared(checkout: Path) -> Path:
    return share_settings(checkout / "Pulumi.lab.yaml", "name", "nodes")


def edit(file: Path, old: str, new: str) -> None:
    file.write_text(file.read_text().replace(old, new))


@pytest.mark.parametrize("command", ["check", "render", "draw"])
@pytest.mark.parametrize("value", ["latest", "1.10"])
def test_error_names_the_shared_file(run: Run, shared: Path, command: str, value: str) -> None:
    edit(shared, TALOS, value)
    code, out, err = run(command)
    assert code and f"shared/base.yaml:2: versions.talos: {value}" in out + err


def test_explain_names_the_shared_file(run: Run, shared: Path) -> None:
    assert "set by shared/base.yaml:3" in run("explain", "lab-worker-01", "machine.kubelet.image")[1]


def test_diff_reads_the_shared_file_of_the_revision(run: Run, checkout: Path, shared: Path) -> None:
    clone(checkout)
    edit(shared, KUBERNETES, NEXT_KUBERNETES_PATCH)
    _, out, _ = run("diff", "--from-rev", "HEAD")
    assert f"kubelet:{KUBERNETES}" in out and f"kubelet:{NEXT_KUBERNETES_PATCH}" in out


def test_raise_changes_only_its_own_stack(run: Run, checkout: Path, shared: Path) -> None:
    edit(shared, f"contract: {CONTRACT}", f"contract: {PREVIOUS_CONTRACT}")
    before = shared.read_bytes()
    code, out, err = run("raise-contract", "--stack", "lab", "--yes")
    assert code == 0, out + err
    stack = read("lab", checkout)
    assert stack.cluster["versions"]["contract"] == CONTRACT and shared.read_bytes() == before
    assert ("versions", "talos") in stack.inherited


def test_rotation_keeps_the_other_inherited_recipients(checkout: Path, shared: Path) -> None:
    shared.write_text("backup: { recipients: [old, other], to: backups }")
    set_cluster_value(read("lab", checkout), "backup.recipients[0]", "new")
    assert read("lab", checkout).cluster["backup"] == {"recipients": ["new", "other"], "to": "backups"}
    assert "old" in shared.read_text()


def test_saved_plan_and_rehearsal_notice_a_shared_change(checkout: Path, shared: Path) -> None:
    plan, base = digest_each_file(checkout, "lab"), digest_inputs(checkout, "lab", with_program=False)
    edit(shared, KUBERNETES, NEXT_KUBERNETES_PATCH)
    assert plan != digest_each_file(checkout, "lab") and base != digest_inputs(checkout, "lab", with_program=False)


@pytest.mark.parametrize("key", ["extends", "  extends", "  talos-stacks:extends", "    extend"])
def test_misplaced_or_misspelled_key_is_an_error(run: Run, checkout: Path, key: str) -> None:
    with (checkout / "Pulumi.lab.yaml").open("a") as file:
        file.write(f"{key}: shared/base.yaml\n")
    code, out, _ = run("check")
    assert code == 2 and "extends" in out


@pytest.mark.parametrize(
    ("text", "is_error"),
    [
        ("config: { talos-stacks:cluster: { value: { firewall: {} } } }", True),
        ("config: { cluster: { type: object, default: { firewall: {} } } }", True),
        ("config: { firewall: { value: { talosApi: [10.0.0.0/8] } } }", True),
        ("config: { cluster.versions.talos: v1.13.8 }", True),
        ("extends: shared/base.yaml", True),
        ("config: { cluster: { type: object }, pulumi:tags: { value: { a: b } }, owner: me }", False),
    ],
)
def test_settings_in_the_project_file_are_an_error(run: Run, checkout: Path, text: str, is_error: bool) -> None:
    (checkout / "Pulumi.yaml").write_text(f"name: talos-stacks\nruntime: python\n{text}\n")
    code, out, _ = run("check", "--stack", "lab")
    assert (code, "Pulumi.yaml:3: " in out and "`extends`" in out) == (2 * is_error, is_error)


@pytest.mark.parametrize(("written", "is_named"), [("firewall:", True), ("firewall: null", False), ("", False)])
def test_key_without_a_value_does_not_silently_remove_an_inherited_one(run, checkout, shared, written, is_named):
    shared.write_text(f"{shared.read_text()}firewall: {{ talosApi: [127.0.0.0/8], kubernetesApi: [127.0.0.0/8] }}\n")
    edit(checkout / "Pulumi.lab.yaml", "    name: lab\n", f"    name: lab\n    {written}\n      # talosApi: []\n")
    code, _, err = run("check", "--stack", "lab")
    assert code == 0
    assert ("firewall: has no value, which removes the setting of shared/base.yaml" in err) == is_named


def test_setting_is_inherited_again_without_the_empty_key(run, checkout, shared):
    file = checkout / "Pulumi.lab.yaml"
    shared.write_text(f"{shared.read_text()}firewall: {{ talosApi: [127.0.0.0/8], kubernetesApi: [127.0.0.0/8] }}\n")
    before = read("lab", checkout).cluster
    edit(file, "    name: lab\n", "    name: lab\n    firewall:\n")
    line = named_in(
        run("check", "--stack", "lab")[2], r"Pulumi.lab.yaml:(\d+): .*to inherit that setting, delete this key"
    )
    lines = file.read_text().splitlines(keepends=True)
    del lines[int(line) - 1]
    file.write_text("".join(lines))
    assert read("lab", checkout).cluster == before and "firewall" in before


def test_pasted_markdown_fence_is_named(run: Run, shared: Path) -> None:
    shared.write_text(f"```yaml\n{shared.read_text()}```\n")
    assert "shared/base.yaml:1: is not valid YAML: ``` is a Markdown code fence" in run("check", "--stack", "lab")[1]
    lines = shared.read_text().splitlines(keepends=True)
    shared.write_text("".join(line for line in lines if not line.startswith("```")))
    assert run("check", "--stack", "lab")[0] == 0

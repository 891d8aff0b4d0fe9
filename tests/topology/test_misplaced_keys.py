"""A key at the wrong depth is an error at its own line, which says where the key belongs."""

from pathlib import Path

import pytest
import yaml

from talos_stacks.engine.stack_file import read
from talos_stacks.findings import Finding, FindingsError
from talos_stacks.migration.validation import validate_stack
from talos_stacks.topology import load
from talos_stacks.topology.platforms.scaleway.foundation import load_foundation
from tests.topology.shifts import shifted_keys
from tests.topology.stacks import HERE, ROOT, stack_files, stack_text

pytestmark = pytest.mark.slow

BASE = stack_text(HERE / "valid" / "bare-metal.yaml")
FIRST = BASE.count("\n") + 1
FIREWALL = "firewall: {talosApi: [10.0.0.0/24]}"
VALID_AFTER_SHIFT = {("Pulumi.takeover.yaml", "waivers")}
"""Keys that both sections have, with a value of the same form."""


def errors_of(text: str, folder: Path, *, patches: bool = False) -> list[Finding]:
    (folder / "Pulumi.t.yaml").write_text(text)
    try:
        file = read("t", folder)
    except FindingsError as error:
        return list(error.findings)
    try:
        if "foundation" in file.config:
            load_foundation(file.config["foundation"])
        if patches:
            return list(map(file.locate, validate_stack(file.cluster, folder, {}).errors))
        if file.has_cluster:
            load(file.cluster)
    except FindingsError as error:
        return list(map(file.locate, error.findings))
    return []


FILES = [
    *sorted(ROOT.glob("Pulumi.*.yaml")),
    *(pytest.param(f, marks=pytest.mark.search) for f in stack_files("valid")),
]


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_every_shift_that_changes_the_meaning_is_reported_at_its_line(file: Path, tmp_path: Path) -> None:
    original, missed = stack_text(file), []
    for line, text in shifted_keys(original):
        errors, key = errors_of(text, tmp_path), text.splitlines()[line - 1].split(":")[0].strip()
        if errors:
            is_right = any(error.location.line == line and "it belongs" in error.hint for error in errors)
        else:
            is_right = yaml.safe_load(text) == yaml.safe_load(original) or (file.name, key) in VALID_AFTER_SHIFT
        missed += [] if is_right else [(line, key, *map(str, errors[:1]))]
    assert missed == []


@pytest.mark.parametrize(
    ("added", "home"),
    [
        (FIREWALL, "under talos-stacks:cluster"),
        (f"  {FIREWALL}", "under talos-stacks:cluster"),
        ("  talosAccess: {admins: os:reader}", "under talos-stacks:cluster"),
        ("  talosApi: [10.0.0.0/24]", "under firewall"),
        ("  encryptionsalt: v1:abc", "at the top of the file"),
        ("talos-stacks:token: {secure: abc}", "under config"),
        ("    talos-stacks:foundation: {name: shared}", "under config"),
        (f"      {FIREWALL}", "under talos-stacks:cluster"),
        ("    images: {rollout: null, workersAtOnce: 2}", "under talos-stacks:cluster"),
        ("    workersAtOnce: 2", "under rollout"),
        (f"    data: {{{FIREWALL}}}", "under talos-stacks:cluster"),
        (f"      data: {{{FIREWALL}}}", "under talos-stacks:cluster"),
        ("      data: {retire: true}", "under nodes[1]"),
        ("    images: {default: {}, secureBoot: true}", "under images.default"),
        ("    images: {rollout: {workersAtOnce: 2}}", "under talos-stacks:cluster"),
        ("    roles: {big: {labels: {machineType: controlplane}}}", "under roles.big"),
        ("    roles: {big: {labels: {a: b}, example.net/c: d}}", "under roles.big.labels"),
    ],
)
def test_misplaced_key_is_the_only_error(added: str, home: str, tmp_path: Path) -> None:
    (error,) = errors_of(f"{BASE}{added}\n", tmp_path, patches=True)
    assert (error.location.line, error.message) == (FIRST, "is at the wrong depth")
    assert f"{home}, so" in error.hint


def test_entry_that_is_indented_out_of_the_cluster_is_reported(tmp_path: Path) -> None:
    (error,) = errors_of(
        f"{BASE}    images:\n      default: {{}}\n  gpu: {{extensions: [siderolabs/i915]}}\n", tmp_path
    )
    assert error.location.line == FIRST + 2 and "under images, so" in error.hint


@pytest.mark.parametrize(
    "added",
    [
        "  aws:region: fr-par",
        "  other:firewall: {talosApi: [10.0.0.0/24]}",
        "  pulumi:tags: {name: a}",
        "  environment: prod",
        "  name: mine",
        "  talos-stacks:endpoint: https://example.net:6443",
        "  talos-stacks:backup: {secure: abc}",
        "  backup: {schedule: daily}",
        "  rollout: {timeout: 5}",
        "    data: {name: a, firewall: strict, backup: {schedule: daily}}",
        "    data: {rollout: {timeout: 5}}",
        "      data: {interface: eth1}",
    ],
)
def test_legitimate_keys_are_accepted(added: str, tmp_path: Path) -> None:
    (tmp_path / "__main__.py").write_text('pulumi.Config().get_object("rollout")')
    (tmp_path / "patches" / "all").mkdir(parents=True)
    template = "{% if cluster.data.get('rollout') %}\nmachine: {env: {slow: 'yes'}}\n{% endif %}\n"
    (tmp_path / "patches" / "all" / "70-slow.yaml.j2").write_text(template)
    assert errors_of(f"{BASE}{added}\n", tmp_path, patches=True) == []


@pytest.mark.parametrize(("key", "value"), [("labels", {"disk": "fast"}), ("taints", {"storage": "true:NoSchedule"})])
def test_key_of_a_role_on_a_node_points_to_a_patch_for_that_node(key: str, value: object) -> None:
    cluster = yaml.safe_load(BASE)["config"]["talos-stacks:cluster"]
    cluster["nodes"][0][key] = value
    with pytest.raises(FindingsError, match=f"set the {key} of one node in a patch in patches/node/NAME/, or those"):
        load(cluster)

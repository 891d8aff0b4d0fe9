"""`check` for foundations, and for the clusters that use one."""

import re
import shutil
from pathlib import Path

import yaml

from tests.cli.support import ROOT, Run
from tests.examples import staging_with_charts


def copy_staging(checkout: Path, name: str = "staging") -> None:
    """Copy the cluster and its foundation under another name."""
    for part in ("", "-foundation"):
        text = (ROOT / f"Pulumi.staging{part}.yaml").read_text()
        (checkout / f"Pulumi.{name}{part}.yaml").write_text(text.replace("staging", name))


def edit(file: Path, old: str, new: str) -> None:
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new))


def test_copied_cluster_and_foundation_pass_check(checkout: Path, run: Run) -> None:
    shutil.copytree(ROOT / "patches", checkout / "patches", dirs_exist_ok=True)
    copy_staging(checkout)
    copy_staging(checkout, "preview")
    for stack in ("preview", "preview-foundation"):
        code, out, _ = run("check", "--stack", stack)
        assert (code, out) == (0, f"{stack}: no findings\n")


def test_charts_of_the_manual_need_one_update(checkout: Path, run: Run) -> None:
    shutil.copytree(ROOT / "patches", checkout / "patches", dirs_exist_ok=True)
    copy_staging(checkout)
    file = checkout / "Pulumi.staging.yaml"
    file.write_text(yaml.safe_dump(staging_with_charts()))
    code, out, _ = run("check", "--stack", "staging")
    assert code == 2 and out.splitlines()[0] == "staging: 2 findings"
    commands = re.findall(r"manifests\.charts\.(\S+): is not rendered: .*; run `(.*)`$", out, re.M)
    assert dict(commands) == dict.fromkeys(("cilium", "scaleway-csi"), "talos-stacks manifests update")


def test_foundation_errors_show_their_lines(checkout: Path, run: Run) -> None:
    copy_staging(checkout)
    edit(checkout / "Pulumi.staging-foundation.yaml", "inside:", "indoors:")
    edit(checkout / "Pulumi.staging-foundation.yaml", "version: 1", "versoin: 1")
    code, out, _ = run("check", "--stack", "staging-foundation")
    assert code == 2 and out.splitlines()[0] == "staging-foundation: 2 findings"
    assert "Pulumi.staging-foundation.yaml:13: foundation.gateway" in out
    assert "Pulumi.staging-foundation.yaml:14: foundation.database.password.versoin: unknown key" in out


def test_cluster_is_checked_against_its_foundation_file(checkout: Path, run: Run) -> None:
    copy_staging(checkout)
    cluster = checkout / "Pulumi.staging.yaml"
    edit(cluster, "203.0.113.10", "203.0.113.9")
    code, out, _ = run("check", "--stack", "staging")
    message = "platform.gateway.address: 203.0.113.9 differs from the foundation's gateway address 203.0.113.10"
    assert code == 2 and message in out
    edit(cluster, "foundation: staging-foundation", "foundation: lab")
    _, out, _ = run("check", "--stack", "staging")
    assert "platform.foundation: lab has no foundation; add talos-stacks:foundation" in out


def test_cluster_command_rejects_a_foundation_stack(checkout: Path, run: Run) -> None:
    copy_staging(checkout)
    code, _, err = run("draw", "--stack", "staging-foundation")
    assert code == 1 and "Pulumi.staging-foundation.yaml has a foundation but no cluster" in err
    assert run("draw", "--output", "text")[0] == 0

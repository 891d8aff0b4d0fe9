"""Writing a stack's generated files into a project."""

from pathlib import Path

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.engine.workspace.editing import write_stack_files

STACK = "# prod\nconfig:\n  talos-stacks:cluster:\n    name: prod\n"
FILES = {"Pulumi.prod.yaml": STACK, "patches/all/71-prod.yaml.j2": "machine: {}\n"}


def test_stack_file_with_pulumis_additions_counts_as_unchanged(tmp_path: Path) -> None:
    write_stack_files("prod", FILES, tmp_path, force=False)
    file = tmp_path / "Pulumi.prod.yaml"
    file.write_text(f"encryptionsalt: v1:abc\n{STACK}  talos-stacks:machineSecrets:\n    secure: v1:def\n")
    before = file.read_text()
    write_stack_files("prod", FILES, tmp_path, force=False)
    assert file.read_text() == before


def test_different_cluster_is_not_overwritten(tmp_path: Path) -> None:
    write_stack_files("prod", FILES, tmp_path, force=False)
    with pytest.raises(CliError, match="these files differ"):
        write_stack_files(
            "prod", {**FILES, "Pulumi.prod.yaml": STACK.replace("name: prod", "name: other")}, tmp_path, force=False
        )

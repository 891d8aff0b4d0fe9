"""Files of a stack that are written into a checkout."""

from pathlib import Path

import pytest

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.write_files import write

STACK = "# prod\nconfig:\n  talos-stacks:cluster:\n    name: prod\n"
FILES = {"Pulumi.prod.yaml": STACK, "patches/all/71-prod.yaml.j2": "machine: {}\n"}


def test_a_stack_file_that_the_engine_has_written_into_is_still_the_same(tmp_path: Path) -> None:
    write("prod", FILES, tmp_path, force=False)
    file = tmp_path / "Pulumi.prod.yaml"
    file.write_text(f"encryptionsalt: v1:abc\n{STACK}  talos-stacks:machineSecrets:\n    secure: v1:def\n")
    before = file.read_text()
    write("prod", FILES, tmp_path, force=False)
    assert file.read_text() == before


def test_another_cluster_is_not_written_over(tmp_path: Path) -> None:
    write("prod", FILES, tmp_path, force=False)
    with pytest.raises(CliError, match="these files differ"):
        write("prod", {**FILES, "Pulumi.prod.yaml": STACK.replace("name: prod", "name: other")}, tmp_path, force=False)

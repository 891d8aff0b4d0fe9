"""Bus paths that Talos can never match."""

from pathlib import Path
from typing import Any

import pytest

from tests.machineconfig.stacks import BARE_METAL, OLD, errors_and_warnings
from tests.versions import DEFAULT


@pytest.mark.parametrize("versions", [OLD, DEFAULT])
@pytest.mark.parametrize(("end", "count"), [("", 0), ("/", 2)])
def test_trailing_slash_warns_for_disks_and_ports(versions: Any, end: str, count: int, tmp_path: Path) -> None:
    node = BARE_METAL["nodes"][0] | {"installDisk": {"busPath": f"/pci0000:00/0000:00:05.0{end}"}}
    link = {"name": "bond0", "bond": {"members": ["0000:18:00.0", f"0000:18:00.1{end}"]}}
    errors, warnings = errors_and_warnings(
        tmp_path, {}, versions=versions, nodes=[node], platform={"kind": "bare-metal", "link": link}
    )
    assert not errors
    assert sum("[bus-path]" in line for line in warnings) == count

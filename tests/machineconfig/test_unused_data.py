"""Warnings about stack file data that no template reads."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.sources import Sources, find_unused_data
from talos_stacks.topology import load
from tests.topology.stacks import valid


def warnings(patches: Path, *templates: str) -> list[str]:
    def edit(raw: Any) -> None:
        raw["data"] = {"owner": "platform"}
        for node in raw["nodes"]:
            node["data"] = {"rack": 4}

    folder = patches / "all"
    folder.mkdir(parents=True)
    for number, text in enumerate(templates):
        (folder / f"7{number}-own.yaml.j2").write_text(text)
    return [str(finding).partition(";")[0] for finding in find_unused_data(load(valid(edit=edit)), Sources(patches))]


OWNER, RACK = (f"{place}: has no effect: no template reads it" for place in ("data.owner", "nodes[0].data.rack"))


def test_unused_key_is_reported_once_for_all_nodes(tmp_path: Path) -> None:
    assert warnings(tmp_path) == [OWNER, RACK]


@pytest.mark.parametrize(
    ("template", "unused"),
    [
        ("{{ node.data.rack }}", [OWNER]),
        ('{% if "owner" in cluster.data %}{% endif %}', [RACK]),
        ('{{ node.data["rack"] }} {{ cluster.data.owner }}', []),
        ("{% for key, value in node.data.items() %}{{ key }}{% endfor %}", []),
        ("{% for key in cluster.data %}{{ key }}{% endfor %}", []),
        ("{{ cluster.data | flow }}", []),
        ("{{ node.data[node.name] }}", []),
    ],
)
def test_key_that_a_template_may_read_is_not_reported(tmp_path: Path, template: str, unused: list[str]) -> None:
    assert warnings(tmp_path, template) == unused

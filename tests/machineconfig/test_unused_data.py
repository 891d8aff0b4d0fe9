"""Data in a stack file that no template reads is said to do nothing."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.unused_data import unread_data
from talos_stacks.topology import load
from tests.topology.stacks import valid


def said(patches: Path, *templates: str) -> list[str]:
    def edit(raw: Any) -> None:
        raw["data"] = {"owner": "platform"}
        for node in raw["nodes"]:
            node["data"] = {"rack": 4}

    folder = patches / "all"
    folder.mkdir(parents=True)
    for number, text in enumerate(templates):
        (folder / f"7{number}-own.yaml.j2").write_text(text)
    return [str(each).partition(";")[0] for each in unread_data(load(valid(edit=edit)), patches)]


OWNER, RACK = (f"{place}: does nothing: no template reads it" for place in ("data.owner", "nodes[0].data.rack"))


def test_each_key_is_said_once_for_all_nodes(tmp_path: Path) -> None:
    assert said(tmp_path) == [OWNER, RACK]


@pytest.mark.parametrize(
    ("template", "unread"),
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
def test_a_key_that_a_template_may_read_is_not_said(tmp_path: Path, template: str, unread: list[str]) -> None:
    assert said(tmp_path, template) == unread

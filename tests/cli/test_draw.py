"""Topology diagrams, and the page that `draw --write` makes of them."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.commands import schema
from talos_stacks.cli.main import main
from talos_stacks.cli.output.diagram import MAX_BOXES, build_diagram
from talos_stacks.engine.stack_file import read
from talos_stacks.topology import load
from talos_stacks.topology.stackfile import names as stacks
from tests.machineconfig.stacks import stack
from tests.topology.stacks import valid

ROOT = Path(__file__).resolve().parents[2]


def test_write_puts_every_cluster_on_one_page(tmp_path: Path) -> None:
    for name in ("Pulumi.yaml", "Pulumi.lab.yaml", "Pulumi.homelab.yaml", "Pulumi.staging-foundation.yaml"):
        shutil.copy(ROOT / name, tmp_path)
    assert main(["draw", "--project", str(tmp_path), "--write"]) == 0
    page = (tmp_path / "docs/topologies.md").read_text()
    assert re.findall(r"^## (.*)\n\n```mermaid\n", page, re.MULTILINE) == ["homelab", "lab"]


def test_zone_shows_its_nodes_and_the_effect_of_losing_it() -> None:
    diagram = build_diagram(load(valid("three-sites")))
    lines = diagram.mermaid().splitlines()
    zone = lines.index('    subgraph zone2["dc3"]')
    assert lines[zone + 1].strip() == 'controlplane2x0["dc3-cp-01<br/>10.3.0.11"]:::controlplane'
    assert lines[zone + 2].strip() == 'loss2>"without this zone:<br/>2 of 3 control planes remain"]'
    assert lines[zone + 3] == "    end"
    assert "dc3 has 1 of 3 control planes; losing it leaves 2, and quorum needs 2" in diagram.text()


def test_every_node_is_in_every_format() -> None:
    topology = load(valid("three-sites"))
    diagram = build_diagram(topology)
    for form in (diagram.mermaid(), diagram.text(), json.dumps(diagram.to_json())):
        for node in topology.nodes:
            assert form.count(f"{node.name}") >= 1
            assert str(node.address) in form


@pytest.mark.parametrize(
    ("changes", "description", "arrow"),
    [
        ({}, "the VIP 192.168.1.120, which one control plane holds", "entry -.-> controlplane0x0"),
        ({"network__vip": None}, "the control plane itself", "api --> controlplane0x0"),
        (
            {"network__vip": None, "endpoint": "https://k8s.example.net:6443"},
            "a DNS name that resolves to the control planes",
            "api --> controlplane0x0",
        ),
        (
            {
                "network__vip": None,
                "endpoint": "https://k8s.example.net:6443",
                "apiServer__loadBalancers": ["192.168.1.5"],
            },
            "a load balancer at 192.168.1.5 in front of the control planes",
            "entry --> controlplane0x0",
        ),
    ],
)
def test_api_endpoint_is_drawn(changes: dict[str, Any], description: str, arrow: str) -> None:
    diagram = build_diagram(stack(**changes))
    assert description in diagram.text()
    assert arrow in diagram.mermaid()


def test_many_workers_share_one_box() -> None:
    raw = valid("three-sites")
    worker = next(node for node in raw["nodes"] if node["name"] == "dc2-worker-05")
    raw["nodes"] += [
        {**worker, "name": f"dc2-worker-{number:02}", "address": f"10.2.0.{100 + number}"} for number in range(6, 30)
    ]
    text = build_diagram(load(raw)).mermaid()
    assert 'worker1["29 workers<br/>dc2-worker-01 to dc2-worker-29"]:::worker' in text
    assert text.count(":::worker") == 5 + 1
    assert MAX_BOXES < 29


def test_text_and_json_cover_all_stacks_or_one(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["draw", "--output", "text"]) == 0
    everything = capsys.readouterr().out
    assert all(f"{name}: Talos v" in everything for name in stacks(ROOT) if read(name, ROOT).has_cluster)
    assert main(["draw", "--stack", "homelab", "--output", "json"]) == 0
    (diagram,) = json.loads(capsys.readouterr().out)
    assert diagram["endpoint"] == {"url": "https://192.168.1.120:6443", "by": "VIP", "addresses": ["192.168.1.120"]}
    assert [node["name"] for node in diagram["zones"][0]["nodes"]][2] == "talos-gpu-01"


def test_write_rejects_the_stack_option(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["draw", "--stack", "homelab", "--write"]) == 1
    assert "--write draws all stacks; omit --stack" in capsys.readouterr().err


def test_printed_schema_matches_the_committed_one(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["schema"]) == 0
    assert capsys.readouterr().out == (ROOT / schema.SCHEMA_FILE).read_text()


def test_stack_file_errors_show_their_lines(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "patches").mkdir()
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    text = (ROOT / "Pulumi.lab.yaml").read_text().replace("role: worker", "role: servant", 1)
    (tmp_path / "Pulumi.lab.yaml").write_text(text)
    line = next(number for number, item in enumerate(text.splitlines(), 1) if "servant" in item)
    assert main(["draw", "--project", str(tmp_path)]) == 1
    assert f"Pulumi.lab.yaml:{line}: nodes[3].role: " in capsys.readouterr().err

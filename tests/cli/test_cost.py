"""What a stack costs: by the price list of its place, and never zero for what nobody knows."""

import json
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.cost import bill
from talos_stacks.cli.cost.bill import Part, PriceList
from talos_stacks.cli.cost.platforms import PLATFORMS, scaleway
from talos_stacks.topology import Topology, load
from talos_stacks.topology.platforms.scaleway.foundation import load_foundation
from tests.cli.conftest import ROOT, Run
from tests.topology.stacks import valid
from tests.topology.test_foundation import ID, staging

LISTS = sorted((ROOT / "talos_stacks/cli/cost/prices").glob("*.toml"))


def test_a_stack_is_listed_part_by_part_and_the_total_says_what_is_not_in_it(run: Run) -> None:
    code, out, _ = run("cost", "--stack", "staging")
    lines = out.splitlines()
    assert code == 0 and lines[0] == "staging: list prices of scaleway fr-par-1 on 2026-07-30, in EUR a month"
    assert [line.split()[-1] for line in lines if line.startswith("staging-controlplane-01")] == ["40.95", "unknown"]
    assert "100 GB Block Storage 5K" in next(line for line in lines if line.startswith("staging-system-01 ephemeral"))
    assert lines[-1] == (
        "total: 286.67, without tax and what is paid by use, and without what is unknown: LB-S, Object Storage, Block"
        " Storage Snapshot, Block Storage 5K"
    )


def test_a_foundation_has_a_bill_of_its_own(run: Run) -> None:
    lines = run("cost", "--stack", "staging-foundation")[1].splitlines()
    assert [line.split() for line in lines[2:-1]] == [
        ["gateway", "VPC-GW-S", "unknown"],
        ["database", "DB-DEV-S", "unknown"],
        ["database", "password", "Secret", "Manager", "unknown"],
        ["bucket", "uploads", "Object", "Storage", "unknown"],
        ["registry", "Container", "Registry", "unknown"],
        ["secret", "session-key", "Secret", "Manager", "unknown"],
    ]
    assert lines[-1].endswith(
        "without what is unknown: VPC-GW-S, DB-DEV-S, Secret Manager, Object Storage, Container Registry"
    )


def test_what_exists_is_not_on_the_bill_of_a_foundation() -> None:
    raw = staging()
    raw["gateway"] = {"address": "203.0.113.10", "id": ID}
    raw["database"] = {"id": ID, "password": {"secret": ID}}
    raw["buckets"] = {"uploads": {"id": "of-before"}}
    raw["registry"]["id"] = raw["secrets"]["session-key"]["id"] = ID
    assert list(scaleway.below(load_foundation(raw))) == []


def test_each_boot_image_is_on_the_bill_once() -> None:
    def mixed(raw: Any) -> None:
        raw["images"] = {"default": {}, "same": {}, "arm": {"architecture": "arm64"}}
        raw["nodes"][1]["image"] = "arm"
        raw["nodes"].append({**raw["nodes"][0], "name": "worker-02", "role": "worker", "address": "172.16.20.22"})
        raw["nodes"][2]["image"] = "same"

    snapshots = [part for part in scaleway.parts(load(valid("scaleway", mixed))) if "Snapshot" in part.product]
    assert len(snapshots) == 2


def test_what_is_unknown_is_null_for_programs(run: Run) -> None:
    (found,) = json.loads(run("cost", "--stack", "staging", "--output", "json")[1])
    monthly = {part["name"]: part["monthly"] for part in found["parts"]}
    assert monthly["staging-system-02"] == 81.91 and monthly["load balancer"] is None
    assert found["total"] == 286.67 and "LB-S" in found["unknown"]


def test_where_no_list_is_known_everything_is_unknown_and_so_is_the_total(run: Run, checkout: Path) -> None:
    text = (ROOT / "Pulumi.staging.yaml").read_text()
    (checkout / "Pulumi.staging.yaml").write_text(text.replace("fr-par-1", "nl-ams-2"))
    out = run("cost", "--stack", "staging")[1]
    assert "staging: no list prices of scaleway nl-ams-2 are known" in out and "total: unknown, without" in out
    assert run("cost", "--stack", "lab")[1] == "lab: no list prices of bare-metal are known\n"


class Rented:
    """Bare metal that somebody rents."""

    def place(self, topology: Topology) -> str:
        return "cellar"

    def parts(self, topology: Topology) -> Iterator[Part]:
        yield from (Part(node.name, "shelf") for node in topology.nodes)
        yield Part("disk", "tape", gigabytes=50)


def test_a_platform_has_prices_by_a_module_and_a_table(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bill, "_LISTS", tmp_path)
    monkeypatch.setitem(PLATFORMS, "bare-metal", Rented())
    (tmp_path / "bare-metal-cellar.toml").write_text(
        'date = 2026-01-01\ncurrency = "CHF"\nmonthly = { shelf = 10, tape = 0.02 }\n'
    )
    assert run("cost", "--stack", "lab")[1].endswith("total: 51.00, without tax and what is paid by use\n")


@pytest.mark.parametrize("file", LISTS, ids=lambda path: path.stem)
def test_no_price_list_has_anything_for_nothing(file: Path) -> None:
    found = PriceList.of(*file.stem.split("-", maxsplit=1))
    assert found and found.currency and found.date.year > 2025
    assert all(price > Decimal() for price in found.monthly.values())

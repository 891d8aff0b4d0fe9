"""A wildcard in an install disk means the same in every contract, and an import does not add one."""

import pytest

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.stack import install_disk_of
from tests.machineconfig.stacks import BARE_METAL, stack


@pytest.mark.parametrize(
    ("disk", "expression"),
    [
        ({"ambiguous": True, "serial": "AB*"}, 'glob("AB*", disk.serial)'),
        ({"serial": "S1", "model": "WDC*"}, 'disk.serial == "S1" && glob("WDC*", disk.model)'),
    ],
)
def test_wildcard_in_install_disk_becomes_a_glob(disk: dict[str, object], expression: str) -> None:
    topology = stack(**BARE_METAL | {"nodes": [BARE_METAL["nodes"][0] | {"installDisk": disk}]})
    assert NodeFacts(topology, topology.nodes[0]).install_expression == expression


def test_imported_comparison_with_an_asterisk_stays_literal() -> None:
    match = 'disk.serial == "AB*"'
    text = f"apiVersion: v1alpha1\nkind: UnattendedInstallConfig\nprovisioning: {{diskSelector: {{match: '{match}'}}}}"
    machine = Machine("a.yaml", parse_configuration(text))
    assert install_disk_of(machine) == {"match": match, "ambiguous": True}

"""A check reads a boolean as Talos does, in every spelling."""

import pytest

from talos_stacks.machineconfig import Patch
from talos_stacks.machinery.yaml.booleans import parse_boolean
from tests.machineconfig.stacks import IN_FIELDS, check_patches, rendered, stack

TOPOLOGY = stack(versions=IN_FIELDS)
PATCHES = rendered(TOPOLOGY, "w1")


def failed_checks(text: str) -> list[str]:
    return [finding.check for finding in check_patches(TOPOLOGY, {"w1": (*PATCHES, Patch("node/w1/70-x.yaml", text))})]


@pytest.mark.parametrize(("on", "off"), [("y", "n"), ("Y", "N"), ("yes", "No"), ("ON", "off"), ("True", "FALSE")])
@pytest.mark.parametrize(
    ("patch", "check"),
    [
        ("machine: {network: {interfaces: [{interface: eth0, dhcp: WORD}]}}", "dhcp-beside-address"),
        ("machine: {network: {interfaces: [{interface: eth0, ignore: WORD}]}}", "own-link"),
        ("machine: {network: {hostname: w1.example.net}, kubelet: {registerWithFQDN: WORD}}", "host-name"),
        ("machine: {install: {grubUseUKICmdline: WORD, extraKernelArgs: [quiet]}}", "kernel-arguments"),
    ],
)
def test_spelling_of_a_boolean_does_not_change_a_verdict(patch, check, on, off):
    assert check in failed_checks(patch.replace("WORD", on))
    assert failed_checks(patch.replace("WORD", on)) == failed_checks(patch.replace("WORD", "true"))
    assert failed_checks(patch.replace("WORD", off)) == failed_checks(patch.replace("WORD", "false"))


@pytest.mark.parametrize("text", ["", "1", "t", "yEs", "tRUE", "enabled"])
def test_other_text_is_no_boolean(text):
    assert parse_boolean(text) is None

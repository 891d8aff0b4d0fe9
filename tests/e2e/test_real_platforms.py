"""Previews with the real plugins of the platforms, where they are on PATH or installed. They reach no platform."""

import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from talos_stacks.pulumi_cli.shims import script
from talos_stacks.simulator import plugins
from tests.components import test_every_key as every_key
from tests.e2e.support.rehearsal import Rehearsal, first_json
from tests.topology.stacks import valid

pytestmark = pytest.mark.stack


def real(name: str) -> str:
    """Return the program of a plugin; without one the test is skipped."""
    program = f"pulumi-resource-{name}"
    newest = max(plugins.installed().glob(f"*/{program}"), key=lambda path: path.stat().st_mtime, default=None)
    return str(shutil.which(program) or newest or pytest.skip(f"{program} is neither on PATH nor installed"))


def as_it_is(lab: Rehearsal) -> None:
    pass


def on_its_own_foundation_with_the_door_open(lab: Rehearsal) -> None:
    lab.config |= yaml.safe_load((lab.project / f"Pulumi.{lab.foundation}.yaml").read_text())["config"]
    lab.topology["platform"] |= {"foundation": lab.stack, "talosApi": {"open": True}}
    lab.foundation = None


def with_every_key(lab: Rehearsal) -> None:
    lab.topology = every_key.stack(lab.topology["platform"]["kind"]) | {"secrets": {"generate": True}}
    del lab.topology["bootstrap"]  # it reads a file, as imported secrets do
    lab.foundation = None


def with_the_other_network(lab: Rehearsal) -> None:
    with_every_key(lab)
    instead = every_key.given(lab.topology["platform"]["kind"], "instead")
    lab.topology |= instead.get("platform.applicationCredential") or instead["platform.privateNetwork"]


def with_ipv6(lab: Rehearsal) -> None:
    name = {"openstack": "openstack-dual-stack", "homelab": "ipv6-on-proxmox"}[lab.stack]
    lab.topology = valid(name) | {"secrets": {"generate": True}}


@pytest.mark.parametrize(
    ("plugin", "stack", "edit"),
    [
        ("openstack", "openstack", as_it_is),
        ("openstack", "openstack", with_every_key),
        ("openstack", "openstack", with_the_other_network),
        ("openstack", "openstack", with_ipv6),
        ("proxmoxve", "homelab", as_it_is),
        ("proxmoxve", "homelab", with_ipv6),
        ("proxmoxve", "homelab", with_every_key),
        ("scaleway", "staging-foundation", as_it_is),
        ("scaleway", "staging", as_it_is),
        ("scaleway", "staging", on_its_own_foundation_with_the_door_open),
        ("scaleway", "staging", with_every_key),
        ("scaleway", "staging", with_the_other_network),
    ],
)
def test_the_real_plugin_plans_a_new_stack_without_a_word(
    tmp_path: Path, plugin: str, stack: str, edit: Callable[[Rehearsal], None]
) -> None:
    program, lab = real(plugin), Rehearsal(tmp_path, stack)
    edit(lab)
    lab.save()
    try:
        lab.start()
        if lab.foundation:
            lab.up("--stack", lab.foundation)
        script(lab.run.bin / f"pulumi-resource-{plugin}", [program])
        found = first_json(lab.pulumi("preview", "--json", "--non-interactive"))
    finally:
        lab.down()
    its = {step["urn"] for step in found["steps"] if re.search(rf"\$(pulumi:providers:)?{plugin}:", step["urn"])}
    assert its
    assert [each["message"] for each in found.get("diagnostics", ()) if each.get("urn") in its] == []

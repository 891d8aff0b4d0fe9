"""Previews with the platforms' real provider plugins, if they are installed or on PATH. No platform is contacted."""

import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator.lab import exec as plugins
from tests.components import every_key
from tests.e2e.support.rehearsal import Rehearsal, first_json
from tests.topology.stacks import valid

pytestmark = pytest.mark.search


def find_plugin(name: str) -> str:
    """Return the path of a provider plugin, or skip the test."""
    program = f"pulumi-resource-{name}"
    newest = max(plugins.user_plugin_folder().glob(f"*/{program}"), key=lambda path: path.stat().st_mtime, default=None)
    return str(shutil.which(program) or newest or pytest.skip(f"{program} is neither on PATH nor installed"))


def unchanged(lab: Rehearsal) -> None:
    pass


def with_own_foundation_and_open_ports(lab: Rehearsal) -> None:
    lab.config |= yaml.safe_load((lab.project / f"Pulumi.{lab.foundation}.yaml").read_text())["config"]
    lab.topology["platform"] |= {"foundation": lab.stack, "talosApi": {"open": True}}
    lab.foundation = None


def with_every_key(lab: Rehearsal) -> None:
    lab.topology = every_key.stack(lab.topology["platform"]["kind"]) | {"secrets": {"generate": True}}
    del lab.topology["bootstrap"]  # It needs a file, as imported secrets do.
    lab.foundation = None


def with_alternative_keys(lab: Rehearsal) -> None:
    with_every_key(lab)
    instead = every_key.section(lab.topology["platform"]["kind"], "instead")
    lab.topology |= instead.get("platform.applicationCredential") or instead["platform.privateNetwork"]


def with_ipv6(lab: Rehearsal) -> None:
    name = {"openstack": "openstack-dual-stack", "homelab": "ipv6-on-proxmox"}[lab.stack]
    lab.topology = valid(name) | {"secrets": {"generate": True}}


@pytest.mark.parametrize(
    ("plugin", "stack", "edit"),
    [
        ("openstack", "openstack", unchanged),
        ("openstack", "openstack", with_every_key),
        ("openstack", "openstack", with_alternative_keys),
        ("openstack", "openstack", with_ipv6),
        ("proxmoxve", "homelab", unchanged),
        ("proxmoxve", "homelab", with_ipv6),
        ("proxmoxve", "homelab", with_every_key),
        ("scaleway", "staging-foundation", unchanged),
        ("scaleway", "staging", unchanged),
        ("scaleway", "staging", with_own_foundation_and_open_ports),
        ("scaleway", "staging", with_every_key),
        ("scaleway", "staging", with_alternative_keys),
    ],
)
def test_real_plugin_previews_a_new_stack_without_diagnostics(
    tmp_path: Path, plugin: str, stack: str, edit: Callable[[Rehearsal], None]
) -> None:
    program, lab = find_plugin(plugin), Rehearsal(tmp_path, stack)
    edit(lab)
    lab.save()
    try:
        lab.start()
        if lab.foundation:
            lab.up("--stack", lab.foundation)
        write_script(lab.run.bin / f"pulumi-resource-{plugin}", [program])
        preview = first_json(lab.pulumi("preview", "--json", "--non-interactive"))
    finally:
        lab.down()
    urns = {step["urn"] for step in preview["steps"] if re.search(rf"\$(pulumi:providers:)?{plugin}:", step["urn"])}
    assert urns
    assert [
        diagnostic["message"] for diagnostic in preview.get("diagnostics", ()) if diagnostic.get("urn") in urns
    ] == []

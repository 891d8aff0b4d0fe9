"""Schematics and machine configs keep their exact text, although the Talos provider drops keys and normalizes Unicode.

The tests with the fixture ``lab`` run in order on one cluster.
"""

import unicodedata
from collections.abc import Iterator

import pytest
import yaml

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

DECOMPOSED = "Zu\u0308rich \u212b \u1112\u1161\u11ab"
WORKER = "small-worker"


def write_patches(lab: Rehearsal, text: str) -> None:
    file = {"path": "/var/site.txt", "op": "create", "permissions": 0o644, "content": f"# {text}\nsite\n"}
    worker = [
        {"machine": {"files": [file]}},
        {"apiVersion": "v1alpha1", "kind": "KubeNodeConfig", "annotations": {"example.net/site": text}},
        {"apiVersion": "v1alpha1", "kind": "EnvironmentConfig", "variables": {"SITE": text}},
    ]
    config_map = f"# {text}\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: site\ndata:\n  site: {text}\n"
    manifest = {"apiVersion": "v1alpha1", "kind": "KubeInlineManifestConfig", "name": "site", "manifest": config_map}
    lab.patch("worker/80-site.yaml", f"# {text}\n" + yaml.safe_dump_all(worker, allow_unicode=True))
    lab.patch("controlplane/80-site.yaml", yaml.safe_dump(manifest, allow_unicode=True))
    lab.save()


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("text"))
    rehearsal.topology = small_cluster("bare-metal")
    rehearsal.topology["images"]["default"] |= {
        "secureBoot": True,
        "extraKernelArgs": ["site=Zu\u0308rich"],
        "customization": {"secureboot": {"enrollKeys": "force", "includeWellKnownCertificates": True}},
    }
    write_patches(rehearsal, DECOMPOSED)
    with rehearsal.deployed():
        yield rehearsal


def test_nodes_install_the_schematic_with_the_key_that_the_provider_drops(lab: Rehearsal) -> None:
    from_provider, exact = (entry["id"] for entry in lab.journal("schematic"))
    assert from_provider != exact
    assert {machine["schematic"] for machine in lab.machines().values()} == {exact}


def test_unchanged_stack_has_no_changes_and_registers_nothing(lab: Rehearsal) -> None:
    assert all(DECOMPOSED in config for config in lab.configurations().values())
    assert lab.steps() == {}
    lab.up("--expect-no-changes")
    assert len(lab.journal("schematic")) == 2


def test_refresh_makes_no_manual_edit_of_the_text(lab: Rehearsal) -> None:
    lab.pulumi("refresh", "--yes", "--skip-preview", "--non-interactive")
    assert DECOMPOSED not in lab.configurations()[WORKER], "the refresh normalizes the inputs"
    assert lab.steps() == {}
    assert "example.net/site" not in lab.cli("preview", "--refresh")


def test_held_node_keeps_its_text(lab: Rehearsal) -> None:
    lab.node(WORKER)["hold"] = True
    lab.save()
    lab.up("--refresh")
    del lab.node(WORKER)["hold"]
    lab.save()
    assert not [step for step in lab.steps() if step.startswith("ConfigurationApply")]


def test_change_to_the_composed_form_is_applied(lab: Rehearsal) -> None:
    composed = unicodedata.normalize("NFC", DECOMPOSED)
    write_patches(lab, composed)
    since = len(lab.journal())
    lab.up()
    assert lab.machines_with("reboot", since) == [WORKER], "only the file needs a reboot"
    assert composed in lab.configurations()[WORKER]
    assert lab.steps() == {}


def test_failed_registration_is_the_only_error_and_no_node_gets_a_config(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("bare-metal")
    rehearsal.save()
    rehearsal.start()
    up = ("talos-stacks", "up", "--yes", "--project", str(rehearsal.project), "--stack", rehearsal.stack)
    output = rehearsal.command("env", "SSL_CERT_FILE=/dev/null", *up, fails=True)  # the factory is not trusted
    assert output.count("failed to create schematic") == 1 and "Traceback" not in output, output
    assert rehearsal.journal("configuration") == []

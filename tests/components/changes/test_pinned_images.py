"""Images that a patch pins, as in the imports of earlier releases, and installers from other registries."""

from dataclasses import replace
from pathlib import Path

import pytest
from talos_stacks.components.changes.change import Observations
from talos_stacks.components.changes.kubernetes_version import (
    check_own_installers,
    check_pinned_installers,
    check_pinned_kubernetes,
    check_schematic_kept,
    check_talos_platform_kept,
    effective_installer,
)

from tests.components.changes.small_stacks import Small, assert_reports, waivers
from tests.components.changes.support import (
    Edit,
    change_of,
    combined,
    errors,
    lab_plan,
    notes,
    versions,
    waive,
    warnings,
    warnings_for,
)
from tests.documents import document
from tests.versions import KUBERNETES, NEXT_TALOS_PATCH, PREVIOUS_KUBERNETES, TALOS

pytestmark = pytest.mark.slow

SCHEMATIC = "44" * 32
INSTALLER = f"factory.talos.dev/installer-secureboot/{SCHEMATIC}:{TALOS}"
PINNED_INSTALLER = (
    document("UnattendedInstallConfig", installer={"image": INSTALLER})
    + "provisioning: { diskSelector: { match: {{ facts.install_expression | flow }} } }\n"
)


def image(**settings: object) -> Edit:
    return lambda cluster: cluster.update(images={"default": settings})


def pin(patches: Path, patch: str) -> Path:
    (file := patches / "worker/70-own.yaml.j2").write_text(patch)
    return file


def test_talos_version_and_image_warn_with_a_pinned_installer(patches: Path) -> None:
    pin(patches, PINNED_INSTALLER)
    pinned = combined(waive("installer"), image())
    deployed = lab_plan(pinned, patches)
    assert effective_installer(deployed, deployed.topology.workers[0]) == INSTALLER
    assert warnings_for(pinned, deployed=deployed, patches=patches, talos=None) == []
    for edit, start in (
        (versions(talos=NEXT_TALOS_PATCH), f"versions.talos: {NEXT_TALOS_PATCH} has no effect on "),
        (image(extensions=["siderolabs/zfs"]), "images.default: has no effect on "),
    ):
        (warning,) = warnings_for(combined(pinned, edit), deployed=deployed, patches=patches, talos=None)
        assert warning.startswith(start)


def test_kubernetes_version_warns_with_a_pinned_image(patches: Path) -> None:
    pin(patches, document("KubeletConfig", image=f"ghcr.io/siderolabs/kubelet:{PREVIOUS_KUBERNETES}"))
    pinned = waive("topology-owned")
    (warning,) = warnings_for(pinned, deployed=lab_plan(pinned, patches), patches=patches)
    assert warning.startswith("versions.kubernetes: ") and "has no effect on kubelet on lab-worker-01" in warning


def test_unpinning_must_keep_secure_boot_and_the_schematic(patches: Path) -> None:
    file = pin(patches, PINNED_INSTALLER)
    deployed = lab_plan(combined(waive("installer"), image()), patches)
    file.unlink()
    careless = change_of(image(), deployed=deployed, patches=patches, talos=None)
    (error,) = errors(careless)
    assert error.startswith("images.default.secureBoot: is not set, but lab-worker-01")
    assert any(warning.endswith(f"set schematicId: {SCHEMATIC}") for warning in warnings(careless))
    careful = change_of(image(schematicId=SCHEMATIC, secureBoot=True), deployed=deployed, patches=patches, talos=None)
    assert errors(careful) == [] and not any(SCHEMATIC in warning for warning in warnings(careful))


def test_own_installer_is_installed_only_with_a_new_version() -> None:
    own = image(installer="registry.example.net/talos")
    change = change_of(own)
    (warning,) = warnings(change)
    assert warning.endswith("one node at a time") and "only with the next Talos version" in warning
    assert notes(change) == []
    upgrade = change_of(combined(own, versions(talos=NEXT_TALOS_PATCH)))
    assert warnings(upgrade) == [] and notes(upgrade)[0].startswith(f"plan: Talos {TALOS} to {NEXT_TALOS_PATCH} on ")


def on(talos_platform: str) -> Edit:
    return lambda cluster: cluster["platform"].update(talosPlatform=talos_platform)


@pytest.mark.parametrize(("old", "new"), [("metal", "hcloud"), ("hcloud", "metal"), ("aws", "digital-ocean")])
def test_talos_platform_of_deployed_nodes_cannot_change(old: str, new: str) -> None:
    deployed = lab_plan(on(old))
    assert errors(change_of(on(old), deployed=deployed)) == []
    (error,) = errors(change_of(on(new), deployed=deployed))
    assert error.startswith(f"platform.talosPlatform: {new} differs from {old}, the platform of the installer on ")


@pytest.mark.parametrize("running", ["hcloud", "aws"])
def test_talos_platform_changes_only_to_what_the_nodes_report(running: str) -> None:
    change = change_of(on("hcloud"))
    observed = Observations(talos_platforms=dict.fromkeys(change.state.nodes, running))
    hints = [error.rpartition("; ")[2] for error in errors(replace(change, observed=observed))]
    assert hints == ([] if running == "hcloud" else ["set it to aws"])


def test_wrong_talos_platform_is_repaired_with_the_installers_name() -> None:
    repair = combined(on("hcloud"), image(installerName="hcloud-installer"))
    assert errors(change_of(repair)) == []
    assert errors(change_of(combined(on("hcloud"), image()), deployed=lab_plan(repair))) == []


OWN = {"installer": "registry.example.net/talos"}


def with_pin(pinned: str = INSTALLER, **settings: object) -> Small:
    """Return a stack whose patch pins the installer, and whose default image has these settings."""
    patches = {"all/70-own.yaml.j2": PINNED_INSTALLER.replace(INSTALLER, pinned)}
    return Small("cp1", waivers("installer") | {"images.default": settings}, patches)


@pytest.mark.parametrize("settings", [{"secureBoot": True}, OWN])
def test_each_setting_of_the_image_warns_with_a_pinned_installer(between, settings) -> None:
    assert_reports(
        check_pinned_installers(between(with_pin(), with_pin(**settings))), "images.default: has no effect on cp1"
    )


def test_image_that_a_node_got_before_the_pin_has_no_warning(between) -> None:
    assert_reports(check_pinned_installers(between(Small("cp1", {"images.default": OWN}), with_pin(**OWN))))


def test_installer_that_stays_pinned_may_change(between) -> None:
    change = between(with_pin(), with_pin(INSTALLER.replace(SCHEMATIC, "55" * 32), **OWN), releases={})
    assert errors(change) == []
    assert_reports([*check_schematic_kept(change), *check_own_installers(change)])


def test_own_installer_warns_only_when_it_changes_and_belongs_to_no_platform(between) -> None:
    own = Small("cp1", {"images.default": OWN})
    assert_reports(check_own_installers(between(own, own)))
    assert_reports(
        check_talos_platform_kept(
            between(Small("cp1", {"platform.talosPlatform": "hcloud", "network.gateway": None}), own)
        )
    )


def test_image_without_a_tag_warns_too(between) -> None:
    kubelet = document("KubeletConfig", image=f"ghcr.io/siderolabs/kubelet@sha256:{'0' * 64}")
    pinned = Small("cp1", waivers("talos-refuses"), {"all/70-kubelet.yaml": kubelet})
    assert_reports(check_pinned_kubernetes(between(pinned, pinned)), f"{KUBERNETES} has no effect on kubelet on cp1")

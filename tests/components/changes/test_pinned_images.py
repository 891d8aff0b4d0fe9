"""Images that a patch pins, as in the imports of earlier releases, and installers from other registries."""

from pathlib import Path

import pytest
from talos_stacks.components.changes.kubernetes_version import effective_installer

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
from tests.versions import NEXT_TALOS_PATCH, PREVIOUS_KUBERNETES, TALOS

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


def test_wrong_talos_platform_is_repaired_as_the_hint_says() -> None:
    repair = combined(on("hcloud"), image(installerName="hcloud-installer"))
    assert errors(change_of(repair)) == []
    assert errors(change_of(combined(on("hcloud"), image()), deployed=lab_plan(repair))) == []

"""Decoding image layers, installer output and the kubeconfig archive."""

import base64
import json
from pathlib import Path

from talos_stacks.clients.talos import decode
from talos_stacks.clients.talos.gen import lifecycle_pb2, resources_pb2, storage_pb2
from talos_stacks.clients.talos.models import InstallResult


def layer(name: str, version: str, details: str = "") -> bytes:
    metadata = resources_pb2.ExtensionStatusSpec.Metadata(name=name, version=version, extra_info=details)
    return resources_pb2.ExtensionStatusSpec(image=f"{name}.sqsh", metadata=metadata).SerializeToString()


def progress(*output: str | int) -> list[lifecycle_pb2.LifecycleServiceInstallProgress]:
    kind = lifecycle_pb2.LifecycleServiceInstallProgress
    return [kind(exit_code=item) if isinstance(item, int) else kind(message=item) for item in output]


def test_layers_are_decoded_and_invalid_ones_skipped() -> None:
    layers = [layer("iscsi-tools", "v0.2.0"), b"\xff", layer("schematic", "376567988ad3"), layer("modules.dep", "6")]
    assert decode.layers(layers) == {"iscsi-tools": "v0.2.0", "schematic": "376567988ad3", "modules.dep": "6"}


def test_schematic_layer_carries_the_schematic() -> None:
    layers = [layer("iscsi-tools", "v0.2.0"), layer("schematic", "376567988ad3", "customization: {}\n")]
    assert decode.layer_details(layers) == {"iscsi-tools": "", "schematic": "customization: {}\n"}


def test_installer_result_has_exit_code_and_last_lines() -> None:
    output = ["one\ntw", "o\n", " \n", "three\n", "four"]
    assert decode.installed(progress(*output, 6)) == InstallResult(6, ("two", "three", "four"))
    assert decode.installed(progress("done", 0)) == InstallResult(0, ("done",))


def test_cd_rom_is_not_writable():
    assert decode.disk(storage_pb2.Disk(device_name="/dev/sr0", type=storage_pb2.Disk.CD)).readonly


def test_missing_installer_exit_code_is_none() -> None:
    assert decode.installed(progress("writing")) == InstallResult(None, ("writing",))


def test_kubeconfig_is_read_from_the_unterminated_tar_of_real_talos():
    recorded = json.loads((Path(__file__).parents[2] / "contract/recorded/v1.13/kubeconfig-archive.json").read_text())
    text = decode.kubeconfig(base64.b64decode(recorded["answers"][0]["bytes"]))
    assert text is not None
    assert len(text) == recorded["file_length"]
    assert "current-context: admin@" in text

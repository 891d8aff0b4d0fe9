"""What a machine says of its image and of an installer."""

import base64
import json
from pathlib import Path

from talos_stacks.clients.talos import decode as answers
from talos_stacks.clients.talos.gen import lifecycle_pb2, resources_pb2
from talos_stacks.clients.talos.models import Installed


def layer(name: str, version: str) -> bytes:
    metadata = resources_pb2.ExtensionStatusSpec.Metadata(name=name, version=version)
    return resources_pb2.ExtensionStatusSpec(image=f"{name}.sqsh", metadata=metadata).SerializeToString()


def progress(*said: str | int) -> list[lifecycle_pb2.LifecycleServiceInstallProgress]:
    kind = lifecycle_pb2.LifecycleServiceInstallProgress
    return [kind(exit_code=each) if isinstance(each, int) else kind(message=each) for each in said]


def test_an_image_tells_its_layers_with_their_versions() -> None:
    layers = [layer("iscsi-tools", "v0.2.0"), b"\xff", layer("schematic", "376567988ad3"), layer("modules.dep", "6")]
    assert answers.layers(layers) == {"iscsi-tools": "v0.2.0", "schematic": "376567988ad3", "modules.dep": "6"}


def test_an_installer_is_known_by_its_exit_code_and_its_last_words() -> None:
    said = ["one", "two", " ", "three\n", "four"]
    assert answers.installed(progress(*said, 6)) == Installed(6, ("two", "three", "four"))
    assert answers.installed(progress("done", 0)) == Installed(0, ("done",))


def test_an_installer_that_says_no_exit_code_did_not_end_well() -> None:
    assert answers.installed(progress("writing")) == Installed(None, ("writing",))


def test_kubeconfig_is_read_from_the_unterminated_tar_of_real_talos():
    recorded = json.loads((Path(__file__).parents[2] / "contract/recorded/v1.13/kubeconfig-archive.json").read_text())
    text = answers.kubeconfig(base64.b64decode(recorded["answers"][0]["bytes"]))
    assert text is not None
    assert len(text) == recorded["file_length"]
    assert "current-context: admin@" in text

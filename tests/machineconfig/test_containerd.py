"""Settings of containerd in a place where it does not read them."""

import json

import pytest

from tests.documents import document
from tests.machineconfig.stacks import errors_and_warnings

OLD, IMAGES, RUNTIME = (
    f'plugins."io.containerd.{name}"' for name in ("grpc.v1.cri", "cri.v1.images", "cri.v1.runtime")
)


def warnings_for(folder, patch):
    refused, warned = errors_and_warnings(folder, {"worker/70-x.yaml": patch})
    assert not refused
    return [line for line in warned if "[containerd-ignores]" in line]


@pytest.mark.parametrize(
    ("content", "hint"),
    [
        (f"{OLD}.containerd.default_runtime_name = 'nvidia'", f"default_runtime_name under [{RUNTIME}.containerd]"),
        (f"{OLD}.containerd.runtimes.kata.runtime_type = 'a'", f"runtimes under [{RUNTIME}.containerd]"),
        (f"{OLD}.enable_unprivileged_ports = false", f"enable_unprivileged_ports under [{RUNTIME}]"),
        (f"{OLD}.sandbox_image = 'pause'", f"sandbox under [{IMAGES}.pinned_images]"),
        (f"{RUNTIME}.containerd.discard_unpacked_layers = false", f"discard_unpacked_layers under [{IMAGES}]"),
        (f"{IMAGES}.enable_cdi = true", f"enable_cdi under [{RUNTIME}]"),
        (f"{IMAGES}.discard_unpacked_layers = false", ""),
        (f"{OLD}.stream_idle_timeout = '1h'", ""),
        (f"{OLD}.enable_cdi = true\n{RUNTIME}.enable_cdi = true", ""),
        (f"version = 2\n{OLD}.enable_cdi = true", ""),
        ("plugins = 1", ""),
    ],
)
def test_misplaced_key_is_named_with_its_place(content, hint, tmp_path):
    lines = warnings_for(tmp_path, document("CRICustomizationConfig", name="a", content=content))
    assert [hint in line for line in lines] == ([True] if hint else [])


def test_file_in_the_former_folder_warns(tmp_path):
    file = {"path": "/var/cri/conf.d/metrics.toml", "op": "create", "content": "[metrics]"}
    (line,) = warnings_for(tmp_path, json.dumps({"machine": {"files": [file]}}))
    assert "containerd does not read /var/cri/conf.d" in line

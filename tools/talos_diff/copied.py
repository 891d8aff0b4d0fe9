"""Read the parts of Talos that we port, simulate or describe, but that no name in our source leads to."""

import re
from collections.abc import Iterator

from tools.talos_diff.go import read_behavior
from tools.talos_diff.report import Code, Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_CONFIG = "pkg/machinery/config/"
_MACHINED = "internal/app/machined/pkg/"
_VERSION_CHANGES = "machineconfig/version_changes/table.py"
_ETC_PATH = re.compile(r"/rootfs(/\{?etc/\S*)")
COPIED = {
    f"{_CONFIG}merge/*.go": ("machinery/merge.py",),
    f"{_CONFIG}configpatcher/*.go": ("machinery/patches.py",),
    f"{_CONFIG}configloader/*.go": ("machinery/decode.py", "machinery/deletions.py"),
    f"{_CONFIG}encoder/encoder.go": ("machinery/encode.py",),
    f"{_CONFIG}container/*.go": ("machinery/checks/cross_document.py", "machinery/moved_fields.py"),
    f"{_CONFIG}generate/*.go": ("machinery/base.py", "machinery/secrets.py"),
    "pkg/machinery/imager/quirks/quirks.go": ("machinery/releases/talos_features.py", "simulator/machine/releases.py"),
    "pkg/machinery/role/role.go": ("machinery/clients.py",),
    "pkg/machinery/platforms/platforms.go": ("topology/images.py",),
    f"{_MACHINED}runtime/v1alpha1/v1alpha1_sequencer*.go": (
        "simulator/machine/sequences.py",
        "machineconfig/impact.py",
    ),
    f"{_MACHINED}system/service_runner.go": ("simulator/machine/services/status.py",),
    "internal/pkg/containers/image/pull.go": ("lifecycle/health/pulling.py", "simulator/machine/pulls.py"),
    f"{_MACHINED}controllers/k8s/control_plane_final.go": ("machinery/arguments.py",),
    f"{_MACHINED}controllers/runtime/kernel_param_defaults.go": (_VERSION_CHANGES,),
    f"{_MACHINED}controllers/network/link_spec.go": ("machineconfig/impact.py", "machineconfig/network_changes.py"),
    f"{_MACHINED}controllers/block/internal/volumes/grow.go": ("simulator/machine/volume_manager.py",),
    f"{_MACHINED}controllers/hardware/pcr_status.go": (_VERSION_CHANGES,),
    "internal/pkg/install/install.go": ("lifecycle/health/installation.py",),
    "pkg/machinery/redactable/url.go": ("lifecycle/manifests/desired.py",),
    "pkg/kernel/kspp/*.go": (_VERSION_CHANGES,),
    "hack/cri-containerd.toml": (_VERSION_CHANGES,),
    "hack/cri-plugin.part": (_VERSION_CHANGES,),
    "hack/modules-amd64.txt": (_VERSION_CHANGES,),
    "Dockerfile": ("machineconfig/user_files.py",),
}
"""Our files for each pattern of Talos's files."""


def read_copied(tree: Tree, _: Usage) -> Iterator[Fact]:
    """Yield the declarations of each Go file, the Dockerfile's paths in /etc, and the lines of any other file."""
    for pattern, ours in COPIED.items():
        for path, text in tree.files(pattern).items():
            if path.endswith(".go"):
                parts = read_behavior(text)
            elif path == "Dockerfile":
                parts = dict.fromkeys(_ETC_PATH.findall(text), "")
            else:
                lines = (line.strip() for line in text.splitlines())
                parts = {line: "" for line in lines if line and not line.startswith("#")}
            for name, code in parts.items():
                yield Code(path, name, code, ours, path)

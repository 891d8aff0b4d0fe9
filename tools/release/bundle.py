"""Build an archive for air-gapped installation: ``python -m tools.release.bundle WHEELS ARCHIVE``.

It contains the wheels, Pulumi and the lab's tools, the provider plugins that are installed on this
machine, and the script ``install``, which installs all of them for one user.
"""

import shutil
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.engine.tools.plugins import PLUGIN_PACKAGES, find_plugin, package_version
from talos_stacks.engine.tools.shims import find_language_host
from talos_stacks.engine.tools.sources import RECEIPT
from talos_stacks.simulator.tools import ETCD, ETCDUTL, VERSITYGW

TOOLS = (PULUMI, ETCD, ETCDUTL, VERSITYGW)
NAME = "talos-stacks-offline"


def populate(root: Path, wheels: Path) -> Iterator[str]:
    """Copy the bundle's contents into a new directory. Yield a message for each missing item."""
    shutil.copytree(wheels, root / "wheels", ignore=shutil.ignore_patterns(".*"))
    for script in ("release/install", "find-python"):
        shutil.copy(Path(__file__).parents[1] / script, root)
    for tool in TOOLS:
        if program := find_tool(tool):
            _copy(program, root / "tools" / f"{tool.name}-{tool.version}" / tool.name)
        else:
            yield f"{tool.name}: run `make tools` to install it"
    if host := find_language_host(find_tool(PULUMI)):
        for program in host.resolve().parent.glob("pulumi-language-python*"):
            _copy(program, root / "programs" / program.name)
    for name in PLUGIN_PACKAGES:
        version = package_version(name)
        if program := find_plugin(name):
            _copy(program, root / "plugins" / f"resource-{name}-v{version}" / f"pulumi-resource-{name}")
            if program.with_name(RECEIPT).exists():  # or talos-stacks would try to download a verified copy
                shutil.copy(program.with_name(RECEIPT), root / "plugins" / f"resource-{name}-v{version}")
        else:
            yield f"plugin {name} {version}: install it on this machine first (docs/how-to/install.md#provider-plugins)"


def bundle(wheels: Path, archive: Path) -> Iterator[str]:
    """Write the archive. Yield a message for each missing item."""
    with tempfile.TemporaryDirectory() as folder:
        yield from populate(Path(folder, NAME), wheels)
        archive.parent.mkdir(parents=True, exist_ok=True)
        with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
            tar.add(Path(folder, NAME), NAME)


def _copy(program: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(program, target)


if __name__ == "__main__":
    for missing in bundle(Path(sys.argv[1]), Path(sys.argv[2])):
        print(f"not included: {missing}")  # noqa: T201
    print(f"==> {sys.argv[2]}; unpack it on the target machine, then run {NAME}/install")  # noqa: T201

"""``python -m tools.release.bundle WHEELS ARCHIVE``: what a machine without a way to the Internet needs, in one archive.

In it: the wheels of the folder, the programs that would be built there, the provider plugins that the engine would
fetch, as far as they are on this machine, and ``install``, which puts all of it in its place for one user.
"""

import shutil
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.cli.plugins import PACKAGES, find, package_version
from talos_stacks.pulumi_cli.tools import PULUMI, installed
from talos_stacks.simulator.tools import ETCD, ETCDUTL, VERSITYGW

TOOLS = (PULUMI, ETCD, ETCDUTL, VERSITYGW)
NAME = "talos-stacks-offline"


def fill(root: Path, wheels: Path) -> Iterator[str]:
    """Put all of it into a new folder; yield a line for each thing that is not there."""
    shutil.copytree(wheels, root / "wheels", ignore=shutil.ignore_patterns(".*"))
    shutil.copy(Path(__file__).with_name("install"), root)
    for tool in TOOLS:
        if program := installed(tool):
            _copy(program, root / "tools" / f"{tool.name}-{tool.version}" / tool.name)
        else:
            yield f"{tool.name}: `make tools` builds it"
    if host := shutil.which("pulumi-language-python"):
        for program in Path(host).parent.glob("pulumi-language-python*"):
            _copy(program, root / "programs" / program.name)
    for name in PACKAGES:
        version = package_version(name)
        if program := find(name):
            _copy(program, root / "plugins" / f"resource-{name}-v{version}" / f"pulumi-resource-{name}")
        else:
            yield f"plugin {name} {version}: install it here first, as docs/operations.md says under Plugins"


def bundle(wheels: Path, archive: Path) -> Iterator[str]:
    """Write the archive; yield a line for each thing that is not in it."""
    with tempfile.TemporaryDirectory() as folder:
        yield from fill(Path(folder, NAME), wheels)
        archive.parent.mkdir(parents=True, exist_ok=True)
        with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
            tar.add(Path(folder, NAME), NAME)


def _copy(program: Path, to: Path) -> None:
    to.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(program, to)


if __name__ == "__main__":
    for missing in bundle(Path(sys.argv[1]), Path(sys.argv[2])):
        print(f"not in it: {missing}")  # noqa: T201
    print(f"==> {sys.argv[2]}; unpack it there, then run {NAME}/install")  # noqa: T201

"""Give a project the .venv in which Pulumi runs the program and the provider.

It is a small virtual environment of the project's own, with a .pth file through which it reads the installation of
talos-stacks. So pip and uv add and remove the project's packages there, and never change the installation.
"""

import contextlib
import json
import re
import shutil
import sys
from pathlib import Path
lazy import venv

from talos_stacks.core.files import replace_file
from talos_stacks.project import LOCK_FILE
from talos_stacks.project.release import installed_release

_PTH = "talos-stacks-installation.pth"
_COMMANDS = ("talos-stacks", "pulumi-resource-talos-lifecycle")
_PACKAGES = Path(f"lib/python{sys.version_info.major}.{sys.version_info.minor}/site-packages")


def older_python_in(file: Path) -> str:
    """Return the Python that a .python-version or a pyvenv.cfg selects if it is too old, or else ""."""
    text = file.read_text("utf-8", "replace") if file.is_file() else ""
    selected = re.search(r"^(?:version\w* *= *)?(3\.(\d+))", text, re.MULTILINE)
    return selected[1] if selected and int(selected[2]) < 15 else ""


def describe_older_python(project: Path) -> str:
    """Return the error for a project whose .venv cannot run the program, or ""."""
    older = older_python_in(project / ".venv/pyvenv.cfg")
    if not (older and (project / LOCK_FILE).exists()):
        return ""
    return (
        f"talos-stacks needs Python 3.15 or newer, but {project / '.venv'} has {older};"
        " run `talos-stacks update` (docs/how-to/update.md#move-to-a-newer-python)"
    )


def runs_in_virtualenv() -> bool:
    """Return whether talos-stacks is installed in a virtual environment, which a project can read."""
    return sys.prefix != sys.base_prefix


def running_installation() -> Path:
    """Return the virtual environment that has the running talos-stacks, also if a project's .venv runs it."""
    prefix = Path(sys.prefix).resolve()
    return installation_of(prefix) or prefix


def installation_of(environment: Path) -> Path | None:
    """Return the installation that a project's environment reads, or None if it has talos-stacks itself."""
    if any(environment.glob("lib/python*/site-packages/talos_stacks-*.dist-info")):
        return None
    for file in environment.glob(f"lib/python*/site-packages/{_PTH}"):
        with contextlib.suppress(OSError, ValueError):
            return Path(json.loads(file.read_text(encoding="utf-8").partition("\n")[0].removeprefix("#")))
    return None


def reads_running_installation(environment: Path) -> bool:
    """Return whether a project's environment reads this installation, with its version of Python."""
    has_python = (environment / "bin/python").exists() and (environment / _PACKAGES / _PTH).exists()
    is_damaged = older_python_in(environment / "pyvenv.cfg")  # `pulumi install` writes it with any python3
    return has_python and not is_damaged and installation_of(environment) == running_installation()


def has_packages_of_other_python(environment: Path) -> bool:
    """Return whether pip has installed something into an environment that this version of Python would not find."""
    return bool(_of_other_pythons(environment, "*.dist-info"))


def _of_other_pythons(environment: Path, pattern: str) -> list[Path]:
    paths = environment.glob(f"lib/python*/site-packages/{pattern}")
    return [path for path in paths if path.parent != environment / _PACKAGES]


def link_environment(folder: Path) -> None:
    """Create a .venv that reads the running installation, unless the project already has one."""
    environment = folder / ".venv"
    if runs_in_virtualenv() and not environment.exists():
        read_installation(environment)


def read_installation(environment: Path) -> None:
    """Make a .venv read the running installation. A link is replaced, and an environment keeps its own packages."""
    installation = running_installation()  # first, because this process may have started through the link
    if environment.is_symlink():
        environment.unlink()
    is_new = not environment.exists()
    try:
        for outdated in environment.glob("bin/python*"):
            outdated.unlink()
        venv.create(environment, symlinks=True)  # pip comes with Pulumi's SDK
        packages = str(installation / _PACKAGES)
        # Unlike a plain path, `addsitedir` also follows the .pth files of the installation.
        lines = f"#{json.dumps(str(installation))}\nimport site; site.addsitedir({packages!a})\n"
        for name in _COMMANDS:
            (environment / "bin" / name).unlink(missing_ok=True)
            if (installation / "bin" / name).exists():
                (environment / "bin" / name).symlink_to(installation / "bin" / name)
        replace_file(environment / _PACKAGES / _PTH, lines)  # last, so that an interrupted change is repeated
        for file in _of_other_pythons(environment, _PTH):
            file.unlink()
    except BaseException:
        if is_new:
            shutil.rmtree(environment, ignore_errors=True)
        raise


def restore_environment(folder: Path) -> None:
    """Create the .venv that a fresh clone lacks, or repair one whose installation or Python is gone.

    This happens only if the running talos-stacks is the release that the project pins.
    """
    environment = folder / ".venv"
    if not runs_in_virtualenv() or (environment.exists() and not _has_lost_installation(environment)):
        return
    # `talos-stacks setup` creates a .venv that is still missing, and `check` reports an invalid lock file.
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError, RecursionError):
        if json.loads((folder / LOCK_FILE).read_bytes())["version"] == installed_release():
            read_installation(environment)


def _has_lost_installation(environment: Path) -> bool:
    """Return whether the installation was removed, or installed again with another Python."""
    installation = None if environment.is_symlink() else installation_of(environment)
    if installation == running_installation():
        return not reads_running_installation(environment)
    return installation is not None and not installation.exists()

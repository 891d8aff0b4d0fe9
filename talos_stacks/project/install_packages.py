"""Install the packages of a talos-stacks project into the environment of the Python that runs this file.

`make setup` runs the project's copy before talos-stacks is installed, so it imports only the standard library.
"""

import codecs
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

REQUIREMENTS = "requirements.txt"
HASHES = "requirements-hashes.txt"
"""The dependencies with their hashes. A project has this file only if a line of REQUIREMENTS cannot have a hash."""
WHEELS_ONLY = "--only-binary :all:"
HASH_OPTION = re.compile(r"(?:\s*\\\r?\n)?\s*--hash[= ]\s*([^\s\\]+)")
INDEX_OPTION = re.compile(r"\s*(-i|-f|--(extra-)?index-url|--no-index|--find-links|--trusted-host|--no-binary)")
"""An option that says where pip finds packages, or in which form."""
INCLUDE_OPTION = re.compile(r"(?:-r|--requirement)[ =]?(.+)")
RELEASE = re.compile(r"talos[-_.]stacks(?![\w./-]) ?(\[.*?\])?", re.IGNORECASE)
"""The start of the requirement for talos-stacks, with its extras."""
_PIN = re.compile(r"[\w.-]+ ?(\[.*\])? ?==")
_PASSED_VARIABLES = re.compile(
    r"PATH|HOME|USER|LOGNAME|TMPDIR|LANG|LC_\w+|LD_LIBRARY_PATH|XDG_\w+|NETRC|SSH_AUTH_SOCK|PIP_\w+"
    r"|GIT_(ASKPASS|CONFIG\w*|SSH\w*|SSL\w*)|SSL_CERT_(FILE|DIR)|(REQUESTS|CURL)_CA_BUNDLE|(?i:(https?|all|no)_proxy)"
    r"|CC|CXX|(C|CPP|CXX|LD)FLAGS|PKG_CONFIG_PATH|(CARGO|RUSTUP)_HOME"
)
"""The variables that pip, Git and compilers need. In CI, the others include the stack's passphrase."""


def decode(content: bytes) -> str:
    """Return the text of a requirements file. Like pip, obey a byte order mark or a comment that names the encoding."""
    encoding = "utf-8-sig"
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "utf-16"
    elif declared := re.match(rb"(?:.*\n)?#.*coding[:=]\s*([-\w.]+)", content):
        encoding = declared[1].decode()
    try:
        return content.decode(encoding)
    except UnicodeError, LookupError:
        return content.decode("utf-8-sig", "surrogateescape")


def entries_in(text: str) -> list[str]:
    """Split a requirements file into lines. A line that is continued with a backslash stays one entry."""
    return re.findall(r"(?:(?![ \t]*#).*\\\n)*.*\n", "".join(f"{line}\n" for line in text.splitlines()))


def without_comment(entry: str) -> str:
    """Return the part of an entry before its comment or its final newline."""
    return re.split(r"(?:^|\s)#", entry)[0].rstrip("\\ \t\n")


def without_hashes(entry: str) -> str:
    return HASH_OPTION.sub("", entry).removesuffix("\n")


def requirement_of(entry: str) -> str:
    """Return an entry as one line, without its comment and its ``--hash`` options."""
    return " ".join(without_hashes(without_comment(entry)).replace("\\\n", "").split())


def release_error(text: str) -> str:
    """Return an error unless a requirements file names talos-stacks with a URL or a hash, or else an empty string.

    With only the name, pip would ask a public index, where anyone can publish under that name.
    """
    releases = [without_comment(entry) for entry in entries_in(text) if RELEASE.match(entry.lstrip())]
    if releases and all("@" in release or HASH_OPTION.search(release) for release in releases):
        return ""
    return f"{REQUIREMENTS} has no line for talos-stacks with a URL; to write it, run `talos-stacks update`"


def install(python: Path, requirements: Path, hashes: Path | None, folder: Path) -> int:
    """Run pip in the project's folder, and return its exit code."""
    text = decode(requirements.read_bytes())
    pip = _Pip(python, folder, text)
    if hashes is None:
        return pip.install(requirements, "--only-binary=:all:", "--require-hashes")
    # pip checks the hashes of all requirements or of none, and isolates all builds or none. So it runs three times.
    entries = entries_in(text)
    hashed = entries_in(decode(hashes.read_bytes()))
    hashed += [entry for entry in entries if _includes_hashes(entry, folder)]
    if code := pip.install_entries(hashed, "--only-binary=:all:", "--require-hashes", "--no-deps"):
        return code
    # An isolated build of talos-stacks would download its backend again, without a hash.
    release = [entry for entry in entries if RELEASE.match(entry.lstrip()) or INDEX_OPTION.match(entry)]
    if code := pip.install_entries(release, "--only-binary=:all:", "--no-build-isolation", "--no-deps"):
        return code
    verified = set(map(requirement_of, hashed))
    return pip.install_entries([_remaining(entry, verified, python) for entry in entries], "--prefer-binary")


def _includes_hashes(entry: str, folder: Path) -> bool:
    """Return whether an entry names another requirements file that has hashes."""
    included = INCLUDE_OPTION.match(requirement_of(entry))
    if included is None or not (folder / included[1]).is_file():
        return False
    entries = entries_in(decode((folder / included[1]).read_bytes()))
    return any(HASH_OPTION.search(without_comment(other)) for other in entries)


def _remaining(entry: str, verified: set[str], python: Path) -> str:
    """Return an entry for the last run of pip, which installs the user's own packages from any source.

    The pins stay, so that no such package replaces a verified one. An installed URL goes, or pip would fetch it again.
    """
    requirement = requirement_of(entry)
    blank = "\n" * entry.count("\n")  # pip's errors name the line
    if release := RELEASE.match(requirement):
        installed = next(python.parent.parent.glob("lib/*/site-packages/talos_stacks-*.dist-info"), None)
        return f"{release[0]}=={installed.stem.partition('-')[2]}{blank}" if installed else blank
    if _PIN.match(requirement) or INDEX_OPTION.match(requirement):
        return entry
    return blank if requirement in verified or requirement == WHEELS_ONLY else entry


class _Pip:
    """Runs pip without the variables that may hold secrets."""

    def __init__(self, python: Path, folder: Path, requirements: str) -> None:
        self._command = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        self._folder = folder
        named = re.findall(r"\$\{([A-Z0-9_]+)\}", requirements)  # pip expands these
        self._variables = {
            key: value for key, value in os.environ.items() if key in named or _PASSED_VARIABLES.fullmatch(key)
        }

    def install(self, file: Path, *options: str) -> int:
        command = [*self._command, *options, "-r", str(file)]
        result = subprocess.run(command, cwd=self._folder, env=self._variables, stdout=subprocess.DEVNULL, check=False)
        return result.returncode

    def install_entries(self, entries: Iterable[str], *options: str) -> int:
        # The file is in the project, because `-r` and `--find-links` are relative to it.
        with tempfile.NamedTemporaryFile(dir=self._folder, prefix=f".{REQUIREMENTS}.") as file:
            file.write("".join(entries).encode("utf-8-sig", "replace"))
            file.flush()
            return self.install(Path(file.name), *options)


if __name__ == "__main__":
    if error := release_error(decode(Path(REQUIREMENTS).read_bytes())):
        sys.exit(error)
    locked = Path(HASHES) if Path(HASHES).exists() else None
    if exit_code := install(Path(sys.executable), Path(REQUIREMENTS), locked, Path.cwd()):
        sys.stderr.write(
            f"pip failed; if you have changed {REQUIREMENTS}, run `talos-stacks update`.\n"
            "A package with a hash but without a wheel also needs the line `--no-binary NAME`\n"
            "(docs/how-to/install.md#add-a-package).\n"
        )
        sys.exit(exit_code)

"""Install the packages of a talos-stacks project into the environment of the Python that runs this file.

`make setup` runs the project's copy before talos-stacks is installed, so it imports only the standard library.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

REQUIREMENTS = "requirements.txt"
HASHES = "requirements-hashes.txt"
"""The dependencies with their hashes. A project has this file only if a line of REQUIREMENTS cannot have a hash."""
_PASSED_VARIABLES = re.compile(
    r"PATH|HOME|USER|LOGNAME|TMPDIR|LANG|LC_\w+|LD_LIBRARY_PATH|XDG_\w+|NETRC|SSH_AUTH_SOCK|PIP_\w+"
    r"|GIT_(ASKPASS|CONFIG\w*|SSH\w*|SSL\w*)|SSL_CERT_(FILE|DIR)|(REQUESTS|CURL)_CA_BUNDLE|(?i:(https?|all|no)_proxy)"
)
"""The variables with which pip and Git reach their servers. In CI, the others include the stack's passphrase."""


def install(python: Path, requirements: Path, hashes: Path | None, folder: Path) -> int:
    """Run pip in the project's folder, and return its exit code."""
    pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--only-binary", ":all:"]
    if hashes is None:
        commands = [[*pip, "--require-hashes", "-r", str(requirements)]]
    else:
        # pip checks the hashes of all requirements or of none, so it runs twice. The second run finds the dependencies
        # installed. With build isolation, it would download the build backend again, without a hash.
        commands = [
            [*pip, "--require-hashes", "--no-deps", "-r", str(hashes)],
            [*pip, "--no-build-isolation", "-r", str(requirements)],
        ]
    named = re.findall(r"\$\{([A-Z0-9_]+)\}", requirements.read_text("utf-8", "replace"))  # pip expands these
    variables = {key: value for key, value in os.environ.items() if key in named or _PASSED_VARIABLES.fullmatch(key)}
    for command in commands:
        result = subprocess.run(command, cwd=folder, env=variables, stdout=subprocess.DEVNULL, check=False)  # noqa: S603
        if result.returncode:
            return result.returncode
    return 0


if __name__ == "__main__":
    locked = Path(HASHES) if Path(HASHES).exists() else None
    if code := install(Path(sys.executable), Path(REQUIREMENTS), locked, Path.cwd()):
        sys.stderr.write(f"pip failed; if you have changed {REQUIREMENTS}, see docs/how-to/install.md#add-a-package\n")
    sys.exit(code)

"""``python -m tests.real.versions``: print the variables with which a run ends on the versions of a new cluster."""

import sys
from dataclasses import replace

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.versions import KUBERNETES, PREVIOUS_KUBERNETES, TALOS


def version_variables() -> dict[str, str]:
    """Return the variables. Talos starts one patch release earlier if there is one, which keeps the contract."""
    variables = {"REAL_TALOS": TALOS, "REAL_KUBERNETES": PREVIOUS_KUBERNETES, "REAL_KUBERNETES_UPGRADE": KUBERNETES}
    if DEFAULT_TALOS.patch:
        variables["REAL_TALOS"] = str(replace(DEFAULT_TALOS, patch=DEFAULT_TALOS.patch - 1))
        variables["REAL_TALOS_UPGRADE"] = TALOS
    return variables


if __name__ == "__main__":
    sys.stdout.writelines(f"{name}={value}\n" for name, value in version_variables().items())

"""Find or build the Kubernetes control plane and kubeadm for the given minor versions, and print their folders."""

import sys
from functools import partial

from talos_stacks.engine.tools import ToolError
from talos_stacks.simulator.tools.kubernetes import KUBEADM, MINORS, ensure_programs


def main(names: list[str]) -> int:
    """Return 0 if all named minor versions are available. The default is all of them."""
    minors = {str(minor): minor for minor in MINORS}
    for name in names or list(minors):
        if name not in minors:
            sys.stderr.write(f"the lab has no Kubernetes {name}; choose from {', '.join(minors)}\n")
            return 2
        try:
            sys.stdout.write(f"{ensure_programs(minors[name], partial(print, file=sys.stderr), KUBEADM)}\n")
        except ToolError as error:
            sys.stderr.write(f"{error}\n")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""Run a command, and then print the CPU seconds of all its processes. Linux only.

This script imports nothing of the project, so that it can measure any checkout.
"""

import contextlib
import ctypes
import os
import resource
import subprocess
import sys
from collections.abc import Sequence

_PR_SET_CHILD_SUBREAPER = 36


def main(command: Sequence[str]) -> int:
    """Return the command's exit code."""
    # The kernel counts only processes that were waited for. Pulumi may exit before its plugins, so adopt those.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    code = subprocess.run(command, check=False).returncode
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    sys.stdout.write(f"\n{usage.ru_utime + usage.ru_stime}\n")
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

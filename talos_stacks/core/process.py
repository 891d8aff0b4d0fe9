"""Settings that apply to a whole process."""

import atexit
import gc
import sys

lazy from talos_stacks.core.dynamic_providers import patch_program

DEBUG_VARIABLE = "TALOS_STACKS_DEBUG"
"""Any non-empty value shows the frames of an internal error, and keeps the Pulumi SDK's stack traces and debug logs."""


def tune_garbage_collector(threshold: int = 1_000_000) -> None:
    """Search for cycles only after ``threshold`` allocations, and not at exit. Call this before the slow imports.

    Modules, node data and outputs are numerous and long-lived, and form few cycles. The default settings cost a tenth
    of a command's time and a third of the program's. A process that runs for long needs a lower threshold.
    """
    gc.freeze()
    gc.set_threshold(threshold)
    atexit.register(gc.freeze)


def skip_httpx_command() -> None:
    """Keep httpx from importing its own command, which takes 0.1 s wherever click and rich are installed.

    httpx treats the failed import like a missing extra.
    """
    sys.modules.setdefault("httpx._main", None)  # type: ignore[arg-type]


def complete_pulumi_sdk() -> None:
    """Make dynamic providers work, and define a name that the language host expects, if this is a Pulumi program.

    From Pulumi 3.279, the script that starts a program compares every exception with ``_ErrorAlreadyReported``. The
    pinned SDK lacks that class, so an AttributeError would replace the program's error. The script has imported the
    SDK before the program starts, and other processes must not pay for that import.
    """
    if "pulumi.dynamic.dynamic" in sys.modules:
        patch_program()
    settings = sys.modules.get("pulumi.runtime.settings")
    if settings and not hasattr(settings, "_ErrorAlreadyReported"):
        vars(settings)["_ErrorAlreadyReported"] = type("_ErrorAlreadyReported", (settings.RunError,), {})

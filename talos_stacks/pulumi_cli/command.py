"""``python -m talos_stacks.pulumi_cli ARGUMENTS``: pulumi on this machine, with what is missing filled in.

The engine comes from PATH or is built once; a stand-in for the language host is added where there is none. Backend,
credentials and provider plugins are the user's own. It adds the commands ``recover``
(``talos_stacks/pulumi_cli/recover.py``), ``plan`` and ``apply`` (``talos_stacks/pulumi_cli/plans.py``).
"""

import os
import sys
from collections.abc import Sequence

from talos_stacks.pulumi_cli import recover
from talos_stacks.pulumi_cli import shims as scripts
from talos_stacks.pulumi_cli import stack_errors as messages
from talos_stacks.pulumi_cli.tools import PULUMI, ToolError, binary

ASKING_MACHINES = ("up", "update", "destroy", "refresh")
"""Commands that reach no machine behind a gateway before its ports are open."""


def main(arguments: Sequence[str]) -> int:
    """Become pulumi, or recover a stack; return 1 when pulumi is missing and cannot be built, or finds no stack."""
    try:
        engine = binary(PULUMI, lambda line: print(line, file=sys.stderr))  # noqa: T201
    except ToolError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    os.environ |= scripts.with_language_host(os.environ)
    os.environ.setdefault("PULUMI_SKIP_UPDATE_CHECK", "true")
    if arguments[:1] == ["recover"]:
        return recover.main(engine, arguments[1:])
    if arguments and arguments[0] in ("plan", "apply"):
        from talos_stacks.pulumi_cli import plans  # slow to import, like door

        try:
            arguments = plans.pulumi_arguments(engine, arguments)
        except recover.RecoverError as error:
            sys.stderr.write(f"{error}\n")
            return 1
    if reason := messages.obstacle(engine, arguments):
        sys.stderr.write(f"{reason}\n")
        return 1
    if arguments and arguments[0] in ASKING_MACHINES:
        from talos_stacks.pulumi_cli import (
            port_forwards as door,  # reads whole stack files, which takes longer than a preview should
        )

        if (code := door.around(engine, arguments)) is not None:
            return code
    return os.execv(engine, [str(engine), *arguments])  # noqa: S606

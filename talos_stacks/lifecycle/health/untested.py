"""No step erases a node that runs an untested Talos version, or that such a version is to replace.

After an erasure, a step waits for signals that no node shows before it, such as a control plane that awaits its
bootstrap. Another Talos version may report them differently, and the step could then neither finish nor go back.
"""

import contextlib
from collections.abc import Mapping, Sequence

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import NODE_PROBE, all_of, label
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.versions import Version, parse_tag

_MANUAL = "docs/how-to/upgrade.md#steps-that-erase"


def is_untested(tag: str) -> bool:
    talos = parse_tag(tag)
    return talos is None or talos.contract not in SUPPORT


async def require_tested(client_pool: ClientPool, machines: Sequence[Addressable]) -> None:
    """Raise OperationError if one of the nodes runs an untested version, and TalosError if one does not tell.

    Call this before the first change of a step that erases them.
    """
    _reject(await all_of(_find_problem(client_pool, machine) for machine in machines))


async def reject_untested(
    machines: Sequence[Addressable], credentials: Credentials, successors: Mapping[str, Version] | None = None
) -> None:
    """Raise OperationError early, for all nodes that an operation will erase. A node that does not answer passes.

    ``successors`` has the version that a node gets after its erasure. A dead node has nothing to erase.
    """

    async def query(machine: Addressable) -> str:
        problem = ""
        with contextlib.suppress(TalosError):
            problem = await _find_problem(client_pool, machine)
            successor = (successors or {}).get(machine.name)
            if not problem and successor and is_untested(str(successor)):
                problem = f"{label(machine)}: is to be installed again with Talos {successor}"
        return problem

    async with NODE_PROBE.client_pool(credentials) as client_pool:
        _reject(await all_of(map(query, machines)))


async def _find_problem(client_pool: ClientPool, machine: Addressable) -> str:
    tag = (await (await client_pool.client(machine)).version()).tag
    return f"{label(machine)}: runs Talos {tag}" if is_untested(tag) else ""


def _reject(problems: Sequence[str]) -> None:
    if any(problems):
        title = "nothing was erased, because talos-stacks erases no node with a Talos version that it has not tested"
        hint = f"go back to a tested version, or update talos-stacks; for the other ways, see {_MANUAL}"
        raise OperationError("\n".join([title, *filter(None, problems), hint]))

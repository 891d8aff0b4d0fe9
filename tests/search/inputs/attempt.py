"""Run a stack from preview to config validation on the node, and check the invariants of the fuzz tests."""

import warnings
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from typing import Any

from talos_stacks.machineconfig import Patch, PlanError, make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machinery import Bundle, generate_configuration, generate_secrets
from talos_stacks.machinery import ConfigError as MachineryError
from talos_stacks.machinery.errors import ConfigProblem
from talos_stacks.simulator.machine.configuration import ConfigRejectedError, validate_config
from tests.leak_search import with_decodings

CANARY = "hunter2-canary"


class LeakError(AssertionError):
    """Some output contains a secret."""


class LateRejectionError(AssertionError):
    """The preview succeeded, but the node rejects the resulting config."""


@cache
def bundle(contract: str) -> Bundle:
    """Return cluster secrets, cached per contract."""
    return generate_secrets(contract)


def attempt(raw: Any, root: Path) -> bool:
    """Preview and apply a stack. Return True if the nodes accept it, or False if the preview rejects it cleanly.

    Any other outcome raises, including a traceback, a leaked secret, or a node that rejects what the preview allowed.
    """
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        accepted = _attempt(raw, root)
    _assert_no_leak(*(str(warning.message) for warning in caught))
    return accepted


def _attempt(raw: Any, root: Path) -> bool:
    plan = _plan_or_none(lambda: make_plan(raw, patches=root))
    if plan is None:
        return False
    topology = plan.topology
    _assert_no_leak(*plan.warnings, repr(plan))
    values = dict.fromkeys(plan.secrets, CANARY)
    rendered = {
        name: [resolve_patch_secrets(patch, values) for patch in patches] for name, patches in plan.patches.items()
    }
    _assert_no_leak(repr(rendered))
    secrets = bundle(str(topology.versions.contract))
    for node in topology.nodes:
        patches = rendered[node.name]
        uses_secret = any(patch.is_secret for patch in patches)
        try:
            text = generate_configuration(generate_args(topology, node, patches, secrets))
            _, node_warnings = validate_config(text, str(topology.talos_of(node)))
        except (MachineryError, ConfigRejectedError) as error:
            # A secret's value is unknown during preview, so only errors about that value may appear this late.
            if uses_secret and all(_is_about_the_secret(problem, patches) for problem in _problems(error)):
                continue
            raise LateRejectionError(f"{node.name}: {error}") from None
        _assert_no_leak(*node_warnings)
    return True


def _problems(error: MachineryError | ConfigRejectedError) -> tuple[ConfigProblem, ...]:
    cause = error if isinstance(error, MachineryError) else error.__cause__
    assert isinstance(cause, MachineryError)
    return cause.problems


def _is_about_the_secret(problem: ConfigProblem, patches: Iterable[Patch]) -> bool:
    """Return whether a problem is at or near a field that a patch fills with the secret."""
    names = [part for part in problem.path if isinstance(part, str)]
    return CANARY in str(problem) or any(
        patch.is_secret and all(name in patch.text for name in names) for patch in patches
    )


def _plan_or_none(make: Callable[[], Any]) -> Any:
    try:
        return make()
    except PlanError as error:
        assert error.lines
        _assert_no_leak(*error.lines)
        for line in error.lines:
            assert "\n" not in line and line.isprintable(), f"{line!r} is not a single printable line"
        return None


def _assert_no_leak(*texts: str) -> None:
    for text in texts:
        if CANARY.encode() in with_decodings(text.encode(errors="replace")):
            raise LeakError(text)

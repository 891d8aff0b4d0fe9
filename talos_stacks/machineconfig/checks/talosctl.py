"""Run ``talosctl validate`` on the final configs, if talosctl is on PATH.

Configs that differ only in the node's name and address are validated once. Each config is passed in a private
temporary file that is deleted afterward, and never as a process argument.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from functools import lru_cache
from pathlib import Path

from talos_stacks.findings import Finding, parse_path
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.placeholder import substitute_secrets
from talos_stacks.machinery.errors import ConfigProblem
from talos_stacks.topology.platforms import validation_mode

ID = "talosctl-refuses"
_TIMEOUT = 30
_ENVIRONMENT = ("PATH", "HOME", "TMPDIR", "SYSTEMROOT", "USERPROFILE", "TEMP")
"""The only variables that talosctl inherits. Pulumi passes the stack config, with plaintext secrets, in another."""
_SAMPLE_VALUES = ("192.0.2.1/24", "tcp://192.0.2.1:514", f"{'A' * 43}=")
"""Substitutes for secrets that need a specific format: an address, a server URL and a WireGuard key."""
_PROBLEM = re.compile(r"^(\s*)\* (.*)$", re.MULTILINE)
_QUOTED = re.compile(r'"([^"]*)"')
_CONFIG_PATH = re.compile(r"(?:machine|cluster)\.[\w.\[\]-]*")
_VERSION = re.compile(r"v(\d+)\.(\d+)\.\d+")


def check_with_talosctl(finals: Iterable[FinalConfig]) -> Iterator[Finding]:
    """Reject a config that fails talosctl validate, if talosctl is on PATH and is not older than the cluster."""
    program = shutil.which("talosctl")
    finals = tuple(finals)
    if program is None or not finals or client_version(program) < _required_version(finals[0]):
        return
    cache: dict[tuple[str, str], tuple[str, ...]] = {}
    for final in finals:
        mode = validation_mode(final.topology)
        text = _name_pattern(final.node.name).sub("node", final.text)
        for address in final.node.addresses:
            text = text.replace(str(address), f"address-{address.version}")
        if (mode, text) not in cache:
            cache[mode, text] = _definite_problems(program, mode, final)
        for problem in cache[mode, text]:
            match = _CONFIG_PATH.search(problem)
            quoted = _QUOTED.findall(problem)
            config_path = parse_path(match[0]) if match else ()
            yield final.from_problem(ConfigProblem(problem, path=config_path, value=quoted[0] if quoted else ""))


def _definite_problems(program: str, mode: str, final: FinalConfig) -> tuple[str, ...]:
    """Return the problems that remain with every sample value, since the format of the real secrets is unknown."""
    names = {name for patch in final.patches for name in patch.secrets}
    problems = _problems(program, mode, final.text)
    for sample in _SAMPLE_VALUES if names else ():
        if problems:
            remaining = _problems(program, mode, substitute_secrets(final.text, dict.fromkeys(names, sample)))
            problems = tuple(problem for problem in problems if problem in remaining)
    return problems


def _name_pattern(name: str) -> re.Pattern[str]:
    """Match a node's name as a whole word, because base64 text may contain the same letters."""
    return re.compile(rf"(?<![A-Za-z0-9+/=]){re.escape(name)}(?![A-Za-z0-9+/=])")


def _problems(program: str, mode: str, text: str) -> tuple[str, ...]:
    with tempfile.TemporaryDirectory(prefix="talos-stacks-") as folder:  # created with mode 0700
        file = Path(folder) / "machine.yaml"
        file.touch(mode=0o600)
        file.write_text(text, encoding="utf-8")
        result = _run(program, "validate", "--mode", mode, "--config", str(file))
    if result is None:
        return ("talosctl validate did not finish",)
    return () if result.returncode == 0 else tuple(_parse_errors(result.stdout + result.stderr))


def _parse_errors(output: str) -> Iterator[str]:
    lines = [(len(match[1].expandtabs(4)), match[2].strip()) for match in _PROBLEM.finditer(output)]
    for index, (_, text) in enumerate(lines):
        if not re.search(r"\d+ errors? occurred:$", text) or index + 1 == len(lines):
            yield text
    if not lines:
        yield next(iter(output.strip().splitlines()), "talosctl validate failed")


@lru_cache(maxsize=4)
def client_version(program: str) -> tuple[int, int]:
    result = _run(program, "version", "--client", "--short")
    match = _VERSION.search(result.stdout + result.stderr) if result else None
    return (int(match[1]), int(match[2])) if match else (0, 0)


def _required_version(final: FinalConfig) -> tuple[int, int]:
    version = final.talos
    return version.major, version.minor


def _run(program: str, *arguments: str) -> subprocess.CompletedProcess[str] | None:
    try:
        return subprocess.run(
            [program, *arguments],
            capture_output=True,
            encoding="utf-8",
            timeout=_TIMEOUT,
            check=False,
            stdin=subprocess.DEVNULL,
            env={name: os.environ[name] for name in _ENVIRONMENT if name in os.environ},
        )
    except OSError, subprocess.TimeoutExpired:
        return None

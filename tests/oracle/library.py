"""Build and query Talos's Go library. The wrapper in talos/ is built once for each release pinned in releases/."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from talos_stacks.engine.tools import ToolError
from talos_stacks.engine.tools import cache_folder as built_programs
from talos_stacks.engine.tools.build import BuildPlan, build_program
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.releases.compatibility import LIBRARIES
from talos_stacks.machinery.releases.talos_features import uses_json_v2
from tests.ci import IS_CI
from tests.refused_modules import REASON, is_refused

FOLDER = Path(__file__).parent
RELEASES = tuple(sorted(path.name for path in (FOLDER / "releases").iterdir()))
COMPARED_RELEASES = tuple(str(library).removeprefix("v") for library in LIBRARIES.values())
"""The releases to compare with. All of them parse and validate configs, and those from 1.13 also generate them."""

EXPERIMENTS = {release: "" if uses_json_v2(release_of(release)) else "nojsonv2" for release in RELEASES}
"""The ``GOEXPERIMENT`` that gives each release the encoding/json of the Go that Talos builds it with."""

type Request = dict[str, Any]
type Response = dict[str, Any]


@cache
def program(release: str) -> Path:
    """Return the wrapper program for a release, building it if needed. Raises ToolError if it cannot be built."""
    pins = FOLDER / "releases" / release
    sources = [*sorted((FOLDER / "talos").glob("*.go")), *sorted(path for path in pins.rglob("*") if path.is_file())]
    digest = hashlib.sha256(EXPERIMENTS[release].encode().join(path.read_bytes() for path in sources)).hexdigest()
    home = built_programs() / f"talos-library-{release}-{digest[:8]}"
    binary = home / "talos-library"
    if not binary.exists():
        source = home / "source"
        for folder in (FOLDER / "talos", pins):
            shutil.copytree(folder, source, dirs_exist_ok=True)
        plan = BuildPlan(
            source, ".", binary, "", "a minute", f"the wrapper for Talos's library {release} is not built yet"
        )
        with patch.dict(os.environ, GOEXPERIMENT=EXPERIMENTS[release]):
            build_program(plan, lambda line: print(line, file=sys.stderr))  # noqa: T201
    return binary


@cache
def skip_reason(release: str) -> str:
    """Build a release, or return why its tests are skipped. In CI, only a refused module is a reason."""
    try:
        program(release)
    except ToolError as error:
        if is_refused(error):
            return f"Talos's library: {REASON}"
        if IS_CI:
            raise
        return f"Talos's library is not available: {error}"
    return ""


def query_library(release: str, questions: Sequence[Request]) -> list[Response]:
    """Return a release's response to each request, or skip the test."""
    if reason := skip_reason(release):
        pytest.skip(reason)
    tool = program(release)
    lines = "".join(json.dumps(question) + "\n" for question in questions)
    result = subprocess.run([tool], input=lines, capture_output=True, text=True, encoding="utf-8", check=False)
    answers = [json.loads(line) for line in result.stdout.splitlines()]
    if len(answers) != len(questions):
        raise AssertionError(f"Talos {release} exited on request {questions[len(answers)]}: {result.stderr[:2000]}")
    return answers

"""A passing run is quiet, and a run fails for whatever would otherwise only be printed."""

import os
import subprocess
import sys

import pytest

from tests.checkout import ROOT

pytestmark = pytest.mark.slow

NOISY = """
import asyncio, threading, warnings

def fail(text):
    raise ValueError(text)

def test_warning():
    warnings.warn("a plain warning")
    warnings.warn_explicit("a deprecation in our code", DeprecationWarning, "a.py", 1, module="talos_stacks.a")

def test_unraisable():
    class Broken:
        def __del__(self):
            fail("in a finalizer")
    Broken()

def test_thread():
    thread = threading.Thread(target=fail, args=["in a thread"])
    thread.start()
    thread.join()

def test_task():
    async def work():
        fail("in a task")
    async def main():
        await asyncio.wait([asyncio.create_task(work())])
    asyncio.run(main())

def test_future():
    async def main():
        future = asyncio.get_running_loop().create_future()
        future.set_exception(ValueError("in a future in a cycle", future))
    asyncio.run(main())
"""
QUIET = """
import pytest, warnings

@pytest.mark.parametrize("number", range(199))
def test_passes(number):
    warnings.warn_explicit("old", DeprecationWarning, "library.py", 1, module="library")
    warnings.warn("unclosed", ResourceWarning)

def test_skips():
    pytest.skip("a long reason")
"""


def run_pytest(folder, source):
    """Run a test file with the project's settings and plugins."""
    (folder / "tests").mkdir()
    (folder / "tests/test_sample.py").write_text(source)
    plugins = ("pytest_asyncio.plugin", "pytest_timeout", "tests.progress_line", "tests.tiers", "tests.unretrieved")
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir", folder]
    command += [f"-p{plugin}" for plugin in plugins]
    command += ["--progress", "-q", "-o", "console_output_style=classic", folder]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)


@pytest.fixture(scope="module")
def noisy(tmp_path_factory):
    return run_pytest(tmp_path_factory.mktemp("noisy"), NOISY)


@pytest.mark.parametrize(
    "text",
    [
        "UserWarning: a plain warning",
        "DeprecationWarning: a deprecation in our code",
        "ValueError: in a finalizer",
        "ValueError: in a thread",
        "ValueError: in a task",
        "ValueError: ('in a future in a cycle'",
    ],
)
def test_noise_fails_the_run_without_interrupting_a_test(noisy, text):
    assert noisy.returncode == pytest.ExitCode.MAX_WARNINGS_ERROR
    assert "5 passed, 6 warnings" in noisy.stdout
    assert text in noisy.stdout


def test_slow_tier_counts_unretrieved_exceptions(tmp_path):
    result = run_pytest(tmp_path, f"import pytest\npytestmark = pytest.mark.slow\n{NOISY}")
    assert "5 passed, 4 warnings" in result.stdout
    assert "==> WARNING: 2 exceptions were never retrieved" in result.stdout


def test_passing_run_prints_ten_lines_of_progress_and_a_summary(tmp_path):
    result = run_pytest(tmp_path, QUIET)
    *progress, summary = result.stdout.replace("\n\n", "\n").splitlines()
    assert (result.returncode, result.stderr) == (0, "")
    assert [line.split()[:4] for line in progress] == [[f"{n * 10}%", str(n * 20), "of", "200"] for n in range(1, 11)]
    assert summary.startswith("199 passed, 1 skipped in ")

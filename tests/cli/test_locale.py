"""Commands in a locale whose encoding is not UTF-8."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

LOCALES = {
    "locale": {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"},
    "streams": {"PYTHONIOENCODING": "ascii"},
}
COMMAND = """
import sys
from talos_stacks.core.console import terminal
from talos_stacks.core.console import entrypoint

def command():
    text = sys.stdin.read()
    assert text == "\\xe9\\U0001f600"
    for show in (terminal.print_json, terminal.print_markup, terminal.print_unmasked, terminal.print_result):
        show(text)
    terminal.print_progress(text + "\\udcff")
    return 0

sys.exit(entrypoint.run(lambda: command))
"""


@pytest.fixture(params=LOCALES)
def python(request):
    def run(*arguments, text=""):
        environment = os.environ | LOCALES[request.param]
        return subprocess.run(
            [sys.executable, *arguments], input=text.encode(), env=environment, capture_output=True, check=False
        )

    return run


def test_check_shows_an_accent_in_its_error(python, checkout):
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace("name: lab\n", "name: café\n", 1))
    result = python("-m", "talos_stacks.cli", "check")
    assert "café" in result.stdout.decode() and b"internal error" not in result.stderr


def test_standard_streams_are_utf8(python):
    text = "é😀"
    result = python("-c", COMMAND, text=text)
    assert result.stdout.decode().splitlines() == [f'"{text}"', text, text, text], result.stderr
    assert result.stderr.decode().splitlines() == [rf"{text}\udcff"]


def test_render_writes_utf8(python, checkout):
    (checkout / "patches/all/60-accent.yaml").write_text("machine:\n  env: {GREETING: café}\n", encoding="utf-8")
    result = python("-m", "talos_stacks.cli", "render", "--stack", "lab")
    assert result.returncode == 0, result.stderr
    assert "café" in next(checkout.glob("out/lab/*/final.yaml")).read_text(encoding="utf-8")

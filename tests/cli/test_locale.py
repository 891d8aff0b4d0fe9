"""Commands in a locale whose encoding is not UTF-8."""

import json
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
import pathlib, subprocess, sys
from talos_stacks.cli.output import terminal
from talos_stacks.core.console import entrypoint

def command():
    text = pathlib.Path("input").read_text()
    assert text == sys.argv[1] == "\\xe9\\U0001f600"
    subprocess.run([sys.executable, "-c", "import sys; assert len(sys.argv[1]) == 2", text], check=True)
    for show in (terminal.print_json, terminal.print_markup, terminal.print_unmasked, terminal.print_result):
        show(text)
    terminal.print_progress(text)
    return 0

sys.exit(entrypoint.run(lambda: command))
"""


@pytest.fixture(params=LOCALES)
def python(request):
    def run(*arguments):
        environment = os.environ | LOCALES[request.param]
        return subprocess.run([sys.executable, *arguments], env=environment, capture_output=True, check=False)

    return run


def test_check_escapes_an_accent_in_its_error(python, checkout):
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace("name: lab\n", "name: café\n", 1))
    result = python("-m", "talos_stacks.cli", "check")
    assert r"caf\xe9" in result.stdout.decode("ascii") and b"internal error" not in result.stderr


def test_messages_are_escaped_and_data_is_kept(python, tmp_path, monkeypatch):
    text, escaped = "é😀", r"\xe9\U0001f600"
    monkeypatch.chdir(tmp_path)
    (tmp_path / "input").write_text(text)
    result = python("-c", COMMAND, text)
    assert result.stdout.decode().splitlines() == [json.dumps(text), text, text, escaped], result.stderr
    assert result.stderr.decode().splitlines() == [escaped]

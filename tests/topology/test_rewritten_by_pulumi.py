"""Pulumi saves a stack file in its own style. Our files keep their values, and each comment keeps its place."""

import io
import os
import re
import subprocess

import pytest

from talos_stacks.cli.main import main
from talos_stacks.machinery.yaml.editing import Annotated, Inline
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.migration import yaml_writer
from talos_stacks.topology import stackfile
from tests.checkout import ROOT
from tests.cli.new_answers import PLATFORMS, arguments
from tests.migration.kubeadm import golden
from tests.migration.talos.offline_journey import OfflineJourney
from tests.migration.talos.sources import write_source

pytestmark = pytest.mark.slow


def layout(text):
    """Return the lines with their indentation, but without what Pulumi may respell: quotes, spaces and null."""
    lines = (line.replace(": null", ":") for line in text.splitlines() if line)
    return [re.sub(r"""['"]|(?<=\S) +""", "", line) for line in lines]


@pytest.fixture
def assert_survives(engine, tmp_path_factory):
    folder = tmp_path_factory.mktemp("rewritten")
    (folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    file = folder / "Pulumi.trial.yaml"
    environment = os.environ | {
        "PULUMI_HOME": str(folder / "home"),
        "PULUMI_BACKEND_URL": folder.as_uri(),
        "PULUMI_CONFIG_PASSPHRASE": "trial",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
    }

    def check(text):
        file.write_text(text)
        before = stackfile.read("trial", folder)
        for command in ("stack init trial", "config set added value"):
            subprocess.run([engine, *command.split()], cwd=folder, env=environment, check=True)
        after = stackfile.read("trial", folder)
        assert after.config == {**before.config, "added": "value"}
        assert before.misread == after.misread == ()
        assert layout(re.sub(r"(?m)^ *(talos-stacks:added|encryptionsalt): \S+$", "", file.read_text())) == layout(text)

    return check


@pytest.mark.parametrize("stack", stackfile.names(ROOT))
def test_example_stack_survives(stack, assert_survives):
    assert_survives((ROOT / f"Pulumi.{stack}.yaml").read_text())


@pytest.mark.parametrize("platform", PLATFORMS)
def test_new_stack_survives(platform, assert_survives, tmp_path, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO())
    assert main(["new", str(tmp_path / "mine"), *arguments(platform)]) == 0
    assert_survives((tmp_path / "mine/Pulumi.mine.yaml").read_text())


def test_imported_stack_survives(assert_survives, tmp_path, monkeypatch):
    source = write_source("talosctl", 9, tmp_path, monkeypatch)
    assert_survives(OfflineJourney(source.arguments, tmp_path / "project", monkeypatch).file.read_text())


def test_transcribed_stack_survives_with_its_blanks(assert_survives):
    assert_survives((golden.FOLDER / "Pulumi.corp.yaml").read_text())


def test_ambiguous_strings_shared_values_and_comments_of_any_generated_stack_survive(assert_survives):
    strings = ["1.10", "0123", "089", "1e3", "0x1f", "1_000", "on", "true", "null", "", "12:30", "2026-01-01", "::1"]
    comments = Comments(("# above",), "# beside", ("# - below",))
    data = {
        "commented": [Annotated("first", comments), Annotated("last", comments)],
        "section": Annotated({"key": 1}, comments),
        "short": Annotated([1], comments),
        "inline": Inline(serial="0123", size=10**12),
        "list": strings,
        "same": strings,
        "text": "two\nlines\n",
        **{f"key{index}": text for index, text in enumerate(strings)},
    }
    assert_survives(yaml_writer.stack_file(["A header."], {"data": data}))

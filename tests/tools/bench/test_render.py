"""The rendering benchmark runs and writes its tables. No test asserts on speed."""

import re
from pathlib import Path

import pytest

from talos_stacks.machinery import parse_configuration
from tests.migration.talos.programs import talhelper
from tools.bench import render, render_report
from tools.bench.render_report import Comparison, Usage

pytestmark = pytest.mark.slow

PROSE = "# Performance\n\nHandwritten text.\n"
USAGE = r"[0-9.]+ s \([0-9.]+ s CPU, [0-9]+ MB\)"


def test_render_compares_wall_time_and_check_compares_cpu_time() -> None:
    ours, theirs = Usage(wall=1, cpu=3, memory=80), Usage(wall=2, cpu=4, memory=60)
    table = render_report.render_table([Comparison(13, ours, theirs)], "3.1.16", 5)
    assert table.endswith("| 13 | 1.00 s (3.00 s CPU, 80 MB) | 2.00 s (4.00 s CPU, 60 MB) | **0.50** |")
    assert render_report.check_table([Comparison(2000, ours, theirs)], "v0.1.0", 1).endswith("| **0.75** |")


def test_one_part_replaces_only_its_own_section(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    document = tmp_path / "performance.md"
    document.write_text(PROSE)
    for part in ("check", "render"):
        render_report.write(part, f"old {part} table", document)
    monkeypatch.setattr(render, "DOCUMENT", document)
    assert render.main(["4", "--only", "check", "--write"]) == 0
    text = document.read_text()
    assert text.startswith(PROSE) and "old render table" in text and "old check table" not in text
    assert re.search(rf"\| 4 \| {USAGE} \|\n", text)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--only", "render", "--talhelper", "no-such-program"], "cannot find no-such-program"),
        (["--only", "check", "--against", "no-such-revision"], "no-such-revision is not a revision"),
    ],
)
def test_missing_peer_fails_with_a_message(arguments: list[str], message: str, capsys: pytest.CaptureFixture) -> None:
    assert render.main(arguments) == 1
    assert message in capsys.readouterr().err


@pytest.mark.needs("talhelper")
def test_talhelper_renders_the_same_settings(tmp_path: Path) -> None:
    result = render.measure_render(tmp_path, 4, str(talhelper()), rounds=1)
    assert result.theirs is not None
    (theirs_file,) = tmp_path.glob("talhelper-4/clusterconfig/*worker-0001.yaml")
    (ours_file,) = tmp_path.glob("render-4/out/*/worker-0001/final.yaml")
    theirs = parse_configuration(theirs_file.read_text())
    ours = parse_configuration(ours_file.read_text(), lenient=True)  # the markers of secrets are not base64
    for path in ("network.interfaces", "kubelet.extraMounts", "registries", "install.image"):
        assert theirs.find("machine", *path.split(".")) == ours.find("machine", *path.split(".")) is not None
    assert {document.title for document in theirs.documents} == {document.title for document in ours.documents}

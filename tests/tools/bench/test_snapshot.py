"""The snapshot benchmark runs and writes its table."""

import pytest

from tools.bench import snapshot
from tools.programs import find_program

pytestmark = pytest.mark.slow


@pytest.mark.skipif(not find_program("talosctl"), reason="talosctl is not installed")
def test_benchmark_compares_both_programs(tmp_path):
    output = tmp_path / "performance.md"
    assert snapshot.main(["--megabytes", "1", "--rounds", "1", "--output", str(output)]) == 0
    text = output.read_text()
    assert "1 MB from the benchmark's server" in text
    assert all(f"| {row} |" in text for row in (snapshot.TALOSCTL, snapshot.TRANSFER, snapshot.COMMAND))


def test_benchmark_is_skipped_without_talosctl(monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert snapshot.main(["--output", str(tmp_path / "performance.md")]) == 0
    assert "talosctl is not installed" in capsys.readouterr().out and not list(tmp_path.iterdir())

"""The start-up benchmark runs and writes its table. No test asserts on speed."""

from itertools import islice

from tools.bench import start_up
from tools.bench.start_up import Pair, StartUpResult
from tools.docs.help_text import all_commands


def test_slowest_command_is_chosen_by_its_ratio():
    helps = {"busy": Pair(0.3, 0.1), "slow": Pair(0.09, 0.01), "usual": Pair(0.05, 0.01)}
    usual, slowest, _ = StartUpResult(helps, Pair(0.06, 0.01)).rows()
    assert usual[1] == "50 ms, **5.0** times the 10 ms of Python" and slowest[0] == "`slow --help`, the slowest"


def test_benchmark_writes_its_section(tmp_path, monkeypatch):
    monkeypatch.setattr(start_up, "all_commands", lambda: islice(all_commands(), 2))
    assert start_up.main(["--rounds", "1", "--output", str(tmp_path / "figures.md")]) == 0
    assert "the median of 2 commands" in (tmp_path / "figures.md").read_text()

"""A pytest plugin whose ``--progress`` counts the finished tests, instead of printing a dot for each."""

import time

import pytest

_LONGEST_SILENCE = 120
"""The seconds after which a log gets a line, even if no further tenth of the tests has finished."""


class _Progress:
    """Updates one line on a terminal, and prints a line for each tenth elsewhere. Names a failed test at once."""

    def __init__(self, terminal):
        self._terminal = terminal
        self._session = None
        self._started = time.monotonic()
        self._last_line = self._started
        self._last_tenth = 0
        self._finished = 0

    def pytest_sessionstart(self, session):
        self._session = session

    @pytest.hookimpl(wrapper=True)
    def pytest_report_teststatus(self):
        category, _, word = yield
        return category, "", word

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self._print(f"FAILED {report.nodeid}")

    def pytest_runtest_logfinish(self):
        self._finished += 1
        total = self._session.testscollected
        now = time.monotonic()
        minutes, seconds = divmod(int(now - self._started), 60)
        line = f"{self._finished * 100 // total:3}%  {self._finished} of {total} tests  {minutes}:{seconds:02}"
        tenth = self._finished * 10 // total
        if self._terminal.isatty():
            self._terminal.rewrite(line)
            self._terminal.flush()
        elif tenth > self._last_tenth or now - self._last_line > _LONGEST_SILENCE:
            self._last_tenth = tenth
            self._last_line = now
            self._print(line)

    def _print(self, line):
        if self._terminal.isatty():
            self._terminal.rewrite("", erase=True)
            self._terminal.rewrite("")
        self._terminal.write(f"{line}\n", flush=True)


def pytest_addoption(parser):
    parser.addoption("--progress", action="store_true", help="count the finished tests instead of printing dots")


@pytest.hookimpl(trylast=True)
def pytest_configure(config):
    is_worker = hasattr(config, "workerinput")
    if config.option.progress and not is_worker:
        config.pluginmanager.register(_Progress(config.pluginmanager.get_plugin("terminalreporter")))

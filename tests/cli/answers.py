"""What a user can do at the question of ``confirm`` without confirming."""

import io

from tests.cli.updates import Keyboard


def declining_inputs(name):
    """Return a stdin for "no", "yes", a wrong name, an empty line, EOF, and the right name without a terminal."""
    return [*map(Keyboard, ("no\n", "yes\n", f"{name}2\n", "\n", "")), io.StringIO(f"{name}\n")]


def assert_declined(run, monkeypatch, arguments, *, name, observe):
    """Run a command with each declining input. It must ask for ``name``, fail, and leave ``observe()`` as it was."""
    before = observe()
    for stdin in declining_inputs(name):
        monkeypatch.setattr("sys.stdin", stdin)
        code, _, err = run(*arguments)
        assert (code, observe()) == (1, before), f"after the answer {stdin.readline()!r}"
        assert (f"Type {name} " if stdin.isatty() else "--yes") in err, err

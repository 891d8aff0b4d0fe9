"""Project files that are not regular files, unreadable or invalid are each reported, and block nothing else."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cli.support import Run

pytestmark = pytest.mark.slow


def dangling_link(path: Path) -> None:
    path.symlink_to("nowhere")


def unreadable(path: Path) -> None:
    """Create a file that even root cannot read, unlike one with mode 000."""
    if not Path("/proc/self/mem").exists():
        pytest.skip("there is no /proc")
    path.symlink_to("/proc/self/mem")


_REPLACE_HINT = "replace it with a regular file"


@pytest.mark.parametrize(
    ("make", "message", "hint"),
    [
        (dangling_link, "is a broken link to nowhere", _REPLACE_HINT),
        (lambda path: path.symlink_to(path.name), "is a broken link to Pulumi.odd.yaml", _REPLACE_HINT),
        (Path.mkdir, "is a directory, not a file", _REPLACE_HINT),
        (os.mkfifo, "is not a regular file", _REPLACE_HINT),
        (unreadable, "cannot be read: Input/output error", "make it readable"),
        (Path.touch, "has no configuration: it must be a map with the key config", "fix the file"),
    ],
    ids=["dangling", "loop", "folder", "pipe", "unreadable", "empty"],
)
def test_irregular_stack_file_is_a_finding_of_its_stack(
    make: Callable[[Path], object], message: str, hint: str, checkout: Path, run: Run
) -> None:
    make(checkout / "Pulumi.odd.yaml")
    code, out, err = run("check")
    assert (code, err) == (2, "")
    assert out == f"lab: no findings\nodd: 1 finding\n  Pulumi.odd.yaml: {message}; {hint}\n"
    for command in ("render", "draw", "explain"):
        arguments = ("lab-worker-01", "version") if command == "explain" else ()
        assert run(command, "--stack", "odd", *arguments) == (1, "", f"error: Pulumi.odd.yaml: {message}; {hint}\n")


def test_permission_error_is_a_finding_of_its_stack(checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    (checkout / "Pulumi.odd.yaml").touch()
    read = Path.read_bytes

    def deny(path: Path) -> bytes:
        if path.name == "Pulumi.odd.yaml":
            raise PermissionError(13, "Permission denied", str(path))
        return read(path)

    monkeypatch.setattr(Path, "read_bytes", deny)
    code, out, _ = run("check")
    assert code == 2
    assert out.endswith("odd: 1 finding\n  Pulumi.odd.yaml: cannot be read: Permission denied; make it readable\n")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "Pulumi.yaml: must be a map with the keys name and runtime"),
        ("- a\n", "Pulumi.yaml: must be a map with the keys name and runtime"),
        ("name: talos-stacks\nname: again\n", "Pulumi.yaml:2: is not valid YAML: duplicate key name\n"),
        ("name: [\n", "Pulumi.yaml:1: is not valid YAML: did not find expected node content\n"),
        (
            "name: ''\nruntime: { name: go }\n",
            "Pulumi.yaml:1: the project has no name; add `name: talos-stacks`\n"
            "  Pulumi.yaml:2: the project's runtime must be python\n",
        ),
        ("name: talos-stacks\n", "Pulumi.yaml: the project's runtime must be python\n"),
        ("name: talos-stacks\nruntime: python\n", ""),
        ("name: other\nruntime: python\n", ""),
    ],
)
def test_invalid_project_file_is_rejected(text: str, message: str, checkout: Path, run: Run) -> None:
    (checkout / "Pulumi.yaml").write_text(text)
    for arguments in (("check",), ("check", "--project", str(checkout)), ("draw",), ("schema", "--write")):
        code, out, err = run(*arguments)
        if not message:
            assert code == 0, err
            continue
        assert (code, out) == (1, "")
        assert err.startswith("error: ") and message in err


def test_binary_project_file_is_rejected(checkout: Path, run: Run) -> None:
    (checkout / "Pulumi.yaml").write_bytes(b"\xff\xfename")
    assert run("check") == (1, "", "error: Pulumi.yaml: is not UTF-8 text; save it as UTF-8\n")


def test_deleted_current_directory_is_reported(checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    (gone := checkout / "gone").mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    assert run("check") == (1, "", "error: the current directory no longer exists; change to another one\n")
    assert run("check", "--project", str(checkout))[:2] == (0, "lab: no findings\n")
    monkeypatch.chdir(checkout)

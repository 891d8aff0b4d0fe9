"""Commands report a clean error for truncated, scrambled or binary stack files."""

import contextlib
import io
import shutil
from pathlib import Path
from random import Random

import pytest
from hypothesis import strategies as st

from talos_stacks.cli.main import main
from tests.machineconfig.stacks import PATCHES
from tests.search.inputs.examples import check_examples
from tests.search.seeds import cases

pytestmark = pytest.mark.slow

ROOT = PATCHES.parent
TEXTS = [path.read_text(encoding="utf-8") for path in sorted(ROOT.glob("Pulumi.*.yaml"))]
COMMANDS = (["check"], ["draw", "--output", "json"], ["explain", "--stack", "x", "n", "machine.install"])
LINES = sorted({line for text in TEXTS for line in text.split("\n")})
PIECES = st.sampled_from(
    [*LINES, "", "- ", "  ", "\t", ": ", "&a", "*a", "<<: *a", "{", "]", "---", "!x", "%", "\x00", "é", "? ", "|"]
)


@st.composite
def texts(draw: st.DrawFn) -> bytes:
    """Draw a stack file with a few lines deleted, replaced or inserted, or occasionally random bytes."""
    if draw(st.integers(0, 9)) == 0:
        return draw(st.binary(max_size=200))
    lines = draw(st.sampled_from(TEXTS)).split("\n")
    for _ in range(draw(st.integers(1, 4))):
        index = draw(st.integers(0, len(lines) - 1))
        piece = draw(st.one_of(PIECES, st.text(max_size=8)))
        change = draw(st.integers(0, 3))
        if change == 0:
            lines[index : index + draw(st.integers(1, 5))] = []
            lines = lines or [""]
        elif change == 1:
            lines[index] = piece
        elif change == 2:
            lines.insert(index, piece)
        else:
            cut = draw(st.integers(0, len(lines[index])))
            lines[index] = lines[index][:cut] + piece + lines[index][cut + 1 :]
    return "\n".join(lines).encode(errors="surrogatepass")


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("checkout")
    shutil.copytree(PATCHES, folder / "patches")
    shutil.copy(ROOT / "Pulumi.yaml", folder)
    return folder


def assert_clean_error(checkout: Path, command: list[str], text: bytes) -> None:
    (checkout / "Pulumi.x.yaml").write_bytes(text)
    out, err = io.StringIO(), io.StringIO()
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        code = main([command[0], "--project", str(checkout), *command[1:]])
    assert code in (0, 1, 2)
    assert "internal error" not in err.getvalue()
    assert "Traceback" not in out.getvalue() + err.getvalue()
    assert code != 1 or err.getvalue().startswith("error: ")


@cases(every_submission=1, release=20)
def test_corrupt_stack_file_never_causes_an_internal_error(checkout: Path, dice: Random) -> None:
    def check(command: list[str], text: bytes) -> None:
        assert_clean_error(checkout, command, text)

    check_examples(check, dice, 60, st.sampled_from(COMMANDS), texts())


def test_list_as_a_key_causes_no_internal_error(checkout: Path) -> None:
    assert_clean_error(checkout, ["check"], b"config:\n  ? [a]\n  : b\n")

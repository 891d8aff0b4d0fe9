"""How `talos-stacks login` finds and updates the user's talosconfig."""

import stat
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from talos_stacks.core.errors import CliError
from talos_stacks.engine.login import default_path, merge_context

VALUES = {"endpoints": ["192.0.2.1"], "key": "bmV3"}
EXISTING = """context: omni
contexts:
  omni: {endpoints: ["https://omni.example.net"], auth: {siderov1: {identity: a@example.net}}, cluster: "007"}
  2024: {endpoints: [], key: b2xk}
  sso@lab: {endpoints: [192.0.2.9], key: b2xk, proxy-url: "socks5://localhost:1080"}
"""


def test_other_contexts_and_own_settings_are_kept(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text(EXISTING)
    path.chmod(0o644)
    merge_context(path, "sso@lab", VALUES)
    expected = yaml.safe_load(EXISTING) | {"context": "sso@lab"}
    expected["contexts"]["sso@lab"] |= VALUES
    assert yaml.safe_load(path.read_text()) == expected
    assert stat.S_IMODE(path.stat().st_mode) == 0o600 and list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize("text", ["", "# none yet\n", 'context: ""\ncontexts: {}\n', "contexts:\n"])
def test_empty_talosconfig_behind_a_symlink_is_filled(tmp_path: Path, text: str) -> None:
    target, link = tmp_path / "target", tmp_path / "link"
    target.write_text(text)
    link.symlink_to(target)
    merge_context(link, "sso@lab", VALUES)
    assert link.is_symlink()
    assert yaml.safe_load(target.read_text()) == {"context": "sso@lab", "contexts": {"sso@lab": VALUES}}


@pytest.mark.parametrize(
    "text",
    ["key: [hunter2", "hunter2", "apiVersion: v1\ncontexts: []\n", "machine: {}\n", "contexts: {a: hunter2}\n"],
)
def test_file_that_is_no_talosconfig_is_left_alone(tmp_path: Path, text: str) -> None:
    path = tmp_path / "config"
    path.write_text(text)
    with pytest.raises(CliError, match="is not a talosconfig") as raised:
        merge_context(path, "sso@lab", VALUES)
    assert path.read_text() == text and "hunter2" not in str(raised.value)


def test_text_that_looks_like_a_number_keeps_its_spelling(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text("contexts:\n  1.10: {auth: {basic: {username: True, password: 007}}}\n")
    merge_context(path, "sso@lab", VALUES)
    assert {"1.10:", "True", "007"} <= {*path.read_text().split()}


def test_failed_write_leaves_the_old_file_and_no_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "config"
    path.write_text(EXISTING)
    monkeypatch.setattr("os.fsync", Mock(side_effect=OSError(28, "No space left on device")))
    with pytest.raises(OSError, match="No space left"):
        merge_context(path, "sso@lab", VALUES)
    assert path.read_text() == EXISTING and list(tmp_path.iterdir()) == [path]


def test_concurrent_logins_keep_every_context(tmp_path: Path) -> None:
    path, names = tmp_path / "new" / "config", [f"sso@{number}" for number in range(8)]
    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(lambda name: merge_context(path, name, VALUES), names))
    assert sorted(yaml.safe_load(path.read_text())["contexts"]) == names


def test_default_path_follows_the_variables_of_talosctl(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TALOSCONFIG", "")
    monkeypatch.setenv("TALOS_HOME", "relative")
    assert default_path() == Path.home() / ".talos" / "config"
    monkeypatch.setenv("TALOS_HOME", "/talos")
    assert default_path() == Path("/talos/config")
    monkeypatch.setenv("TALOSCONFIG", "own.yaml")
    assert default_path() == Path("own.yaml")

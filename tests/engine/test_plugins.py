"""Pulumi gets only verified plugins, and installs no packages by itself."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from importlib.metadata import distribution
from pathlib import Path
from types import SimpleNamespace

import pytest

from talos_stacks.core.errors import PulumiError
from talos_stacks.engine import backend, command
from talos_stacks.engine import updates as interactive
from talos_stacks.engine.project_update.release_files import write_project
from talos_stacks.engine.stack import run_pulumi
from talos_stacks.engine.tools import PULUMI, Tool, ToolError, plugins, sources
from talos_stacks.engine.tools.plugins import NO_ACQUISITION, PLUGINS, install_plugins, is_verified, prepare_downloads
from talos_stacks.engine.tools.shims import write_script
from talos_stacks.engine.tools.sources import current_platform, known_checksums
from tests.engine.mirror import archive, enter_project, printing, running_mirror
from tools.release.checksums import pin_plugins

pytestmark = pytest.mark.slow

TALOS = PLUGINS[0]
TALOS_PATH = TALOS.url("", TALOS.archives()[current_platform()])
SHIPPED_PINS = plugins.pinned_checksums()
FAKE_PULUMI = f"""#!/bin/sh
[ "$1" != plugin ] || exec mkdir -p "$PULUMI_HOME/plugins/resource-$4-v$5"
echo "$1 ${NO_ACQUISITION}" | tee -a "$0.log"
"""


@pytest.fixture(autouse=True)
def mirror(tmp_path, monkeypatch):
    """A mirror with all plugins, whose checksums are pinned."""
    monkeypatch.setattr(plugins, "PINS_FOLDER", tmp_path)
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    for name in [name for name in os.environ if name.lower().endswith("_proxy") or name == NO_ACQUISITION]:
        monkeypatch.delenv(name)
    monkeypatch.chdir(tmp_path)
    plugins._install_once.cache_clear()
    with running_mirror() as mirror:
        monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", mirror.url)
        for plugin in PLUGINS:
            for name in plugin.archives().values():
                content = archive(name, {f"pulumi-resource-{plugin.name}": printing("released")}, mode=0o755)
                mirror.files[plugin.url("", name)] = content
                with (tmp_path / "SHA256SUMS").open("a") as pins:
                    pins.write(f"{hashlib.sha256(content).hexdigest()}  {name}\n")
        yield mirror


@pytest.fixture
def fake(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    program = tmp_path / "bin/pulumi"
    program.parent.mkdir()
    program.write_text(FAKE_PULUMI)
    program.chmod(0o755)
    return program


@pytest.mark.parametrize("plugin", PLUGINS, ids=lambda plugin: plugin.name)
def test_plugin_is_the_one_that_its_sdk_asks_for(plugin):
    sdk = distribution(plugin.distribution).locate_file(plugin.distribution.replace("-", "_"))
    wanted = json.loads((sdk / "pulumi-plugin.json").read_text())
    assert (wanted["name"], wanted["version"]) == (plugin.name, plugin.version)
    server = wanted.get("server", "pulumi").removeprefix("github://api.github.com/")
    assert plugin.repository in (server, f"{server}/pulumi-{plugin.name}")
    assert not SHIPPED_PINS or {*plugin.archives().values()} <= {*SHIPPED_PINS}, "run tools.release.checksums"


def test_unverified_copy_is_replaced_once_and_real_pulumi_finds_the_plugin(engine, mirror, monkeypatch):
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    program = TALOS.folder / "pulumi-resource-talos"
    write_script(program, ["echo", "unverified"])
    for _ in range(2):
        install_plugins(engine, [TALOS], print)
    assert subprocess.check_output([program], text=True) == "released\n" and mirror.requests == [TALOS_PATH]
    listed = json.loads(run_pulumi(engine, "plugin", "ls", "--json").stdout)
    assert [(plugin["name"], plugin["version"]) for plugin in listed] == [("talos", TALOS.version)]


def test_plugin_with_a_wrong_checksum_stops_the_command(fake, mirror):
    mirror.files[TALOS_PATH] = archive("other.tar.gz", {"pulumi-resource-talos": printing("other")})
    with pytest.raises(PulumiError, match=r"pulumi-resource-talos-\S+ has the wrong checksum"):
        run_pulumi(fake, "up")
    assert not TALOS.folder.exists() and not fake.with_suffix(".log").exists()


def test_release_tooling_pins_all_plugins_and_rejects_a_changed_one(mirror, tmp_path):
    expected = plugins.pinned_checksums()
    (tmp_path / "SHA256SUMS").unlink()
    pin_plugins(mirror.url)
    assert plugins.pinned_checksums() == expected and len(expected) == 16
    mirror.files[TALOS_PATH] = b"changed"
    with pytest.raises(ToolError, match="differs from the pinned one"):
        pin_plugins(mirror.url)


@pytest.mark.parametrize("way", ["captured", "interactive", "wrapper"])
def test_every_way_to_run_pulumi_installs_the_plugins_and_stops_its_downloads(way, fake, tmp_path, monkeypatch):
    if way == "captured":
        run_pulumi(fake, "import")
    elif way == "interactive":
        monkeypatch.setattr(backend, "pulumi_executable", lambda: fake)
        monkeypatch.setattr(interactive, "require_unlocked", lambda _: None)
        interactive.run(SimpleNamespace(name="prod", folder=tmp_path), "import")
    else:
        monkeypatch.setattr(command, "ensure_tool", lambda *_: fake)
        monkeypatch.setattr(command, "require_unlocked", lambda _: None)
        monkeypatch.setattr(command, "store_credentials", lambda _: [])
        command.main(["import", "--stack", "prod"])
    assert all(map(is_verified, PLUGINS))
    assert fake.with_suffix(".log").read_text().splitlines()[-1] == "import true"


@pytest.mark.parametrize(
    ("arguments", "count"),
    [
        ("--color never pre", 4),
        ("install", 4),
        ("plugin install", 4),
        ("plugin install resource talos", 1),
        ("plugin install resource talos 1.0.0 --file mine.tar.gz", 0),
        ("stack import", 0),
    ],
)
def test_only_commands_that_would_download_plugins_install_them(arguments, count, fake, mirror):
    assert prepare_downloads(fake, arguments.split(), Path())[NO_ACQUISITION] == "true"
    assert len(mirror.requests) == count


def test_impossible_download_is_reported_and_never_left_to_pulumi(fake, mirror, capsys):
    mirror.files.clear()
    TALOS.folder.mkdir(parents=True)
    assert [run_pulumi(fake, "up").stdout for _ in range(2)] == ["up true\n"] * 2
    errors = capsys.readouterr().err
    assert errors.count("stays in use, and is not verified") == 1 and errors.count("A stack that needs it fails") == 3
    assert not any(map(is_verified, PLUGINS))


@pytest.mark.parametrize(
    ("variables", "expected"),
    [({"LAB_STACK": "lab"}, {}), ({"TALOS_STACKS_DOWNLOADS": "off"}, {NO_ACQUISITION: "true"})],
)
def test_lab_and_disabled_downloads_fetch_nothing(variables, expected, fake, mirror, monkeypatch):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert (prepare_downloads(fake, ["up"], Path()), mirror.requests) == (expected, [])


@pytest.fixture
def record(tmp_path, monkeypatch):
    """The record of a new project, for a talos-stacks without pins."""
    (tmp_path / "SHA256SUMS").unlink()
    monkeypatch.setattr(Tool, "pinned_checksums", lambda _: {})
    return enter_project(tmp_path / "project", monkeypatch)


def test_unpinned_plugin_is_recorded_from_its_maker_and_must_match_later(fake, mirror, record, monkeypatch):
    monkeypatch.setattr(sources, "GITHUB", mirror.url)
    assert run_pulumi(fake, "up").stdout == "up true\n"
    assert all(map(is_verified, PLUGINS)) and len(record.read_text().splitlines()) == len(mirror.requests) == 4
    shutil.rmtree(TALOS.folder)
    mirror.files[TALOS_PATH] += b"changed"
    with pytest.raises(ToolError, match=r"wrong checksum: .*, but talos-stacks.sum expects"):
        install_plugins(fake, PLUGINS, print)
    assert not TALOS.folder.exists()


def test_plugin_from_another_project_is_recorded_without_a_download(fake, mirror, record, tmp_path, monkeypatch):
    monkeypatch.setattr(sources, "GITHUB", mirror.url)
    install_plugins(fake, [TALOS], print)
    second = enter_project(tmp_path / "second", monkeypatch)
    install_plugins(fake, [TALOS], print)
    assert (second.read_text(), mirror.requests) == (record.read_text(), [TALOS_PATH])
    second.write_text("0" * 64 + record.read_text()[64:])
    assert not is_verified(TALOS)


def test_mirror_needs_the_record_that_the_advised_command_writes(fake, mirror, record, monkeypatch, capsys):
    assert run_pulumi(fake, "up").stdout == "up true\n"
    assert capsys.readouterr().err.count("no checksum is known") == 4
    with pytest.raises(PulumiError, match="run `talos-stacks pulumi plugin install` in the project"):
        run_pulumi(fake, "plugin", "install")
    assert mirror.requests == [] and not record.exists()

    names = PULUMI.release.archives(PULUMI.version).values()
    folder, _, checksums = PULUMI.release.url("", PULUMI.version, PULUMI.release.checksums_name).rpartition("/")
    mirror.publish(folder, checksums, dict.fromkeys(names, b""))
    with monkeypatch.context() as with_github:
        with_github.setattr(sources, "GITHUB", mirror.url)
        run_pulumi(fake, "plugin", "install")
    assert known_checksums({}).keys() == {*names, *(name for it in PLUGINS for name in it.archives().values())}

    shutil.rmtree(plugins.plugin_cache())
    monkeypatch.setattr(sources, "current_platform", lambda: "darwin-arm64")
    run_pulumi(fake, "plugin", "install")
    assert all(map(is_verified, PLUGINS))


def test_real_language_host_never_gets_to_create_the_projects_environment(fake, tmp_path):
    write_script(fake.with_name("pulumi-language-python"), ["true"])
    write_project(project := tmp_path / "project")
    with pytest.raises(PulumiError, match=r"has no \.venv.*run `talos-stacks setup`"):
        run_pulumi(fake, "preview", "--cwd", "project")
    assert run_pulumi(fake, "stack", "ls", folder=project).returncode == 0
    (project / ".venv").symlink_to(sys.prefix)
    assert run_pulumi(fake, "preview", folder=project).returncode == 0


@pytest.mark.parametrize("line", ["version = 3.14.8", "version_info = 3.14"], ids=["venv", "uv"])
def test_program_never_starts_in_an_environment_with_an_older_python(line, fake, tmp_path):
    write_project(project := tmp_path / "project")
    (project / ".venv").mkdir()
    (project / ".venv/pyvenv.cfg").write_text(f"home = /usr/bin\n{line}\n")
    with pytest.raises(PulumiError, match=r"needs Python 3\.15 or newer, but .* has 3\.14; run `talos-stacks update`"):
        run_pulumi(fake, "preview", folder=project)


def test_install_creates_the_environment_with_the_python_of_talos_stacks(fake, tmp_path, monkeypatch):
    monkeypatch.delenv("PULUMI_PYTHON_CMD", raising=False)
    monkeypatch.setattr(plugins, "install_plugins", lambda *_, **__: None)
    assert plugins.prepare_downloads(fake, ["install"], tmp_path)["PULUMI_PYTHON_CMD"] == sys.executable


@pytest.mark.parametrize(("is_link", "expected"), [(True, "install --no-dependencies"), (False, "install")])
@pytest.mark.parametrize("options", [[], ["--cwd", "project"], ["-C", "project"]])
def test_install_leaves_a_linked_environment_alone(is_link, expected, options, tmp_path, monkeypatch):
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", "off")
    pulumi = tmp_path / "bin/pulumi"
    write_script(pulumi, ["true"], before='echo "$@" >"$0.log"')
    write_project(project := tmp_path / "project")
    if is_link:
        (project / ".venv").symlink_to(sys.prefix)
    monkeypatch.chdir(tmp_path if options else project)
    monkeypatch.setattr(command, "ensure_tool", lambda *_: pulumi)
    assert command.main(["install", *options]) == 0
    assert pulumi.with_suffix(".log").read_text().split() == ["install", *options, *expected.split()[1:]]

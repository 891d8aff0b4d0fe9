"""Finding, choosing and building external tools."""

import os
import re
from pathlib import Path

import pytest
import yaml

from talos_stacks.engine import tools
from talos_stacks.engine.tools import PULUMI, Tool, ToolError, ensure_tool, format_version
from talos_stacks.engine.tools.build import GO_VERSION
from talos_stacks.project import DATA, PACKAGE
from talos_stacks.simulator.tools import ETCD, OLDER_ETCD, TOOLS
from tests.engine.scripts import FAKE_GO, script


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with an empty PATH directory and an empty cache."""
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    (tmp_path / "bin").mkdir()
    return tmp_path


@pytest.mark.parametrize("tool", [*TOOLS.values(), OLDER_ETCD], ids=lambda tool: tool.folder.name)
def test_every_tool_is_pinned_with_checksums(tool: Tool) -> None:
    assert re.fullmatch(r"\d+\.\d+\.\d+", tool.version)
    assert f"{tool.module} v{tool.version} h1:" in (tool.folder / "go.sum").read_text()
    assert f"tool {tool.package}\n" in (tool.folder / "go.mod").read_text()


def test_compatible_version_on_path_is_used(home: Path) -> None:
    expected = script(home / "bin" / "pulumi", "echo v3.280.1")
    assert ensure_tool(PULUMI) == expected


@pytest.mark.parametrize(
    ("printed", "reason"),
    [
        ("v3.259.0", "is pulumi 3.259.0, but 3.274.1 or a newer 3.x release is required"),
        ("v4.0.0", "is pulumi 4.0.0, but 3.274.1 or a newer 3.x release is required"),
        ("something else", "does not report its version"),
    ],
)
def test_incompatible_version_on_path_is_reported_and_skipped(home: Path, printed: str, reason: str) -> None:
    other = script(home / "bin" / "pulumi", f"echo {printed}")
    built = script(home / "cache" / "talos-stacks" / "tools" / f"pulumi-{PULUMI.version}" / "pulumi", "")
    reported: list[str] = []
    assert ensure_tool(PULUMI, reported.append) == built
    assert reported == [f"==> {other} {reason}; using pulumi {PULUMI.version} instead"]


@pytest.mark.parametrize("other", ["3.274.1", "3.999.0"])
def test_pinned_pulumi_is_preferred_to_one_on_path_or_in_the_cache(other, home, monkeypatch):
    on_path = script(home / "bin/pulumi", f"echo v{other}")
    releases = home / "cache/talos-stacks/tools/released"
    script(releases / f"pulumi-{other}/bin/pulumi", f"echo v{other}")
    pinned = script(releases / f"pulumi-{PULUMI.version}/bin/pulumi", f"echo v{PULUMI.version}")
    monkeypatch.setenv("TALOS_STACKS_PINNED_PULUMI", "on")
    assert ensure_tool(PULUMI, lambda _: None) == tools.find_tool(PULUMI) == pinned
    pinned.unlink()
    with pytest.raises(ToolError, match=f"{PULUMI.version} is required unless TALOS_STACKS_PINNED_PULUMI is off"):
        ensure_tool(PULUMI, lambda _: None)
    monkeypatch.setenv("TALOS_STACKS_PINNED_PULUMI", "off")
    assert ensure_tool(PULUMI) == on_path


@pytest.mark.parametrize(("version", "is_lab"), [(PULUMI.version, False), ("3.999.0", True)])
def test_pin_keeps_the_same_release_on_path_and_the_pulumi_of_a_lab(version, is_lab, home, monkeypatch):
    on_path = script(home / "bin/pulumi", f"echo v{version}")
    monkeypatch.setenv("TALOS_STACKS_PINNED_PULUMI", "on")
    monkeypatch.setenv("LAB_STACK", "lab" if is_lab else "")
    assert ensure_tool(PULUMI) == on_path


def test_weekly_workflow_tries_both_ends_of_the_supported_range():
    workflow = yaml.safe_load((DATA / ".github/workflows/pulumi.yml").read_text())
    assert workflow["jobs"]["release"]["strategy"]["matrix"]["tag"] == [f"v{format_version(PULUMI.oldest)}", "newest"]
    assert f"talos-stacks pins {PULUMI.version}," in (DATA / "docs/reference/versions.md").read_text()


def test_old_pulumi_without_go_is_reported_with_a_fix(home: Path) -> None:
    other = script(home / "bin" / "pulumi", "echo v3.100.0")
    with pytest.raises(ToolError) as caught:
        ensure_tool(PULUMI, lambda _: None)
    assert str(caught.value) == (
        f"{other} is pulumi 3.100.0, but 3.274.1 or a newer 3.x release is required, its download is not possible"
        " (TALOS_STACKS_DOWNLOADS is off), and Go is not available to build pulumi; install Go (1.27 or newer,"
        f" https://go.dev/dl), or a supported pulumi from https://github.com/pulumi/pulumi/releases/tag/v{PULUMI.version}"
    )


def test_advised_go_version_builds_every_tool() -> None:
    lines = [re.search(r"^go (\S+)", file.read_text(), re.M)[1] for file in PACKAGE.rglob("go.mod")]
    assert max(lines, key=lambda version: [int(part) for part in version.split(".")]) == GO_VERSION
    assert f"Go {GO_VERSION} or newer" in (DATA / "docs/how-to/install.md").read_text()


def test_version_falls_back_to_go_build_info(home: Path) -> None:
    record = "dep\\tgithub.com/pulumi/pulumi/pkg/v3\\tv3.274.1"
    expected = script(home / "bin" / "pulumi", f"echo; exit\n{record}".replace("\\t", "\t"))
    assert ensure_tool(PULUMI) == expected


def test_missing_go_error_names_the_required_version(home: Path) -> None:
    with pytest.raises(
        ToolError, match=r"etcd is not on PATH, .*, and Go is not available .*; install Go \(1\.27 or newer, "
    ):
        ensure_tool(ETCD)


def test_a_missing_program_is_built_once_from_its_pinned_module(home: Path) -> None:
    log = home / "log"
    script(home / "bin" / "go", f'echo "$GOFLAGS $*" >> {log}\n{FAKE_GO}echo built > "$2"')
    reported: list[str] = []
    program = ensure_tool(ETCD, reported.append)
    assert program.read_text() == "built\n"
    assert ensure_tool(ETCD, reported.append) == program
    listing, building = log.read_text().splitlines()
    for line in (listing, building):
        assert "-mod=readonly" in line.split()
        assert line.endswith(ETCD.package)
    assert reported[:2] == [
        f"==> building etcd-{ETCD.version}, once",
        "    compiling takes about a minute on two cores",
    ]
    assert re.fullmatch(rf"==> built {re.escape(str(program))} in \d+ min \d+ s", reported[2])


def test_build_reports_downloads_and_progress_by_the_size_of_uncached_packages(home: Path) -> None:
    (home / "small.go").write_bytes(bytes(100))
    (home / "large.go").write_bytes(bytes(300))
    listing = "go: downloading a v1\\ngo: downloading b v1\\n"
    listing += f"stale\\ta\\t{home}\\tlarge.go\\nstale\\tb\\t{home}\\tsmall.go"
    script(home / "bin" / "go", f'[ "$1" = list ] && printf "{listing}"\n{FAKE_GO}echo a; echo b; echo built > "$2"')
    reported: list[str] = []
    ensure_tool(ETCD, reported.append)
    assert reported[1] == "    downloading its Go modules"
    assert reported[2].startswith("    compiling 2 packages takes about 10 s on ")
    assert reported[3:5] == ["     75%  1 of 2 packages, about 10 s left", "    100%  2 of 2 packages, linking"]


def test_failed_build_shows_last_lines_and_leaves_no_files(home: Path) -> None:
    script(home / "bin" / "go", "echo go: no such version >&2; exit 1")
    with pytest.raises(ToolError, match="the build failed; the last lines were:\n  go: no such version"):
        ensure_tool(ETCD, lambda _: None)
    assert not [path for path in (home / "cache").rglob("*") if path.is_file()]


def test_go_that_cannot_start_is_reported(home: Path) -> None:
    broken = script(home / "bin" / "go", "")
    broken.write_text("#!/nowhere/sh\n")
    with pytest.raises(ToolError, match=f"{broken} is on PATH but cannot be started .*; repair or reinstall Go"):
        ensure_tool(ETCD, lambda _: None)


def test_selected_pulumi_is_executable_and_has_a_version(engine: Path) -> None:
    assert tools.version_of(PULUMI, engine) is not None
    assert os.access(engine, os.X_OK)


def test_compatible_cached_release_is_preferred_to_a_build(home: Path) -> None:
    script(tools.cache_folder() / "released/pulumi-4.0.0/bin/pulumi", "echo v4.0.0")
    assert tools.find_tool(PULUMI) is None
    release = script(tools.cache_folder() / "released/pulumi-3.280.1/bin/pulumi", "echo v3.280.1")
    assert ensure_tool(PULUMI) == tools.find_tool(PULUMI) == release
    on_path = script(home / "bin" / "pulumi", "echo v3.280.0")
    assert ensure_tool(PULUMI) == on_path


@pytest.mark.parametrize(("build_info", "queries"), [(f"path\t{PULUMI.package}", 1), ("a wrapper", 2)])
def test_later_command_queries_only_the_version_of_a_wrapper_again(
    home: Path, monkeypatch: pytest.MonkeyPatch, build_info: str, queries: int
) -> None:
    program = script(home / "bin" / "pulumi", f"echo >> {home}/calls; echo v3.280.1 # {build_info}")
    for _ in range(2):
        monkeypatch.setattr(tools, "_versions", {})
        assert tools.version_of(PULUMI, program) == (3, 280, 1)
    assert (home / "calls").read_text() == "\n" * queries
    script(program, f"echo v3.281.0 # {build_info}")
    assert tools.version_of(PULUMI, program) == (3, 281, 0)


def test_version_is_queried_until_it_is_known_and_again_for_another_file(home: Path) -> None:
    program = script(home / "bin" / "pulumi", f"echo >> {home}/calls; [ -e {home}/works ] && echo v3.280.1")
    assert tools.version_of(PULUMI, program) is None
    (home / "works").touch()
    assert ensure_tool(PULUMI) == ensure_tool(PULUMI) == program
    assert (home / "calls").read_text() == "\n\n"
    script(program, "echo v3.281.0")
    assert tools.version_of(PULUMI, program) == (3, 281, 0)

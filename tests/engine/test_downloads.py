"""Downloading official releases, from a server on a loopback address."""

import errno
import hashlib
import os
import shutil
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.engine import tools
from talos_stacks.engine.tools import PULUMI, ToolError, cache_folder, ensure_tool, find_tool, sources
from talos_stacks.engine.tools.shims import find_language_host
from talos_stacks.engine.tools.sources import GITHUB, RECEIPT, download_host
from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.machine.pki import new_ca, server_context
from talos_stacks.simulator.tools import ETCD, ETCDUTL, OLDER_ETCD, TOOLS, VERSITYGW
from tests.engine.mirror import archive, checksum_line, enter_project, printing, running_mirror
from tests.engine.scripts import FAKE_GO, script
from tools.release.checksums import pin

FOLDER = f"/pulumi/pulumi/releases/download/v{PULUMI.version}"
NAME = f"pulumi-v{PULUMI.version}-linux-x64.tar.gz"
CHECKSUMS = f"pulumi-{PULUMI.version}-checksums.txt"
PATH = f"{FOLDER}/{NAME}"
PROGRAMS = ("pulumi", "pulumi-language-python", "pulumi-language-python-exec", "pulumi-resource-pulumi-python")
FILES = {f"pulumi/{name}": printing(f"v{PULUMI.version}") for name in (*PROGRAMS, "pulumi-language-go")}
CONTENT = archive(NAME, FILES)


def unpinned(tool, tmp_path):
    """Return a tool without pinned checksums, because no test has the real archives."""
    folder = shutil.copytree(tool.folder, tmp_path / tool.name, ignore=shutil.ignore_patterns("SHA256SUMS"))
    return replace(tool, folder=folder)


def run_on(monkeypatch, system, machine):
    monkeypatch.setattr(sources.platform, "system", lambda: system)
    monkeypatch.setattr(sources.platform, "machine", lambda: machine)


def cached_files():
    return sorted(path.name for path in cache_folder().rglob("*") if path.is_file() and path.name != RECEIPT)


@pytest.fixture
def pulumi(tmp_path):
    return unpinned(PULUMI, tmp_path)


@pytest.fixture(autouse=True)
def record(tmp_path, monkeypatch):
    return enter_project(tmp_path / "project", monkeypatch)


@pytest.fixture(autouse=True)
def mirror(tmp_path, monkeypatch):
    """A fake GitHub with Pulumi, for a Linux machine with an empty cache and only a fake Go on PATH."""
    script(tmp_path / "bin/go", FAKE_GO + 'echo built > "$2"')
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    run_on(monkeypatch, "Linux", "x86_64")
    with running_mirror() as mirror:
        monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", f"{mirror.url}/")
        monkeypatch.setattr(sources, "GITHUB", mirror.url)
        mirror.publish(FOLDER, CHECKSUMS, {NAME: CONTENT})
        yield mirror


@pytest.fixture
def third_party(monkeypatch):
    """Make the server a mirror, rather than the maker's own."""
    monkeypatch.setattr(sources, "GITHUB", "https://github.invalid")


@pytest.mark.parametrize(
    ("system", "machine", "suffix"),
    [
        ("Linux", "x86_64", "linux-x64"),
        ("Linux", "aarch64", "linux-arm64"),
        ("Darwin", "x86_64", "darwin-x64"),
        ("Darwin", "arm64", "darwin-arm64"),
    ],
)
def test_pulumi_is_downloaded_once_with_its_language_host(mirror, pulumi, monkeypatch, system, machine, suffix):
    run_on(monkeypatch, system, machine)
    name = f"pulumi-v{PULUMI.version}-{suffix}.tar.gz"
    mirror.publish(FOLDER, CHECKSUMS, {name: CONTENT})
    program = ensure_tool(pulumi)
    assert program == ensure_tool(pulumi) == find_tool(pulumi)
    assert mirror.requests == [f"{FOLDER}/{CHECKSUMS}", f"{FOLDER}/{name}"]
    assert cached_files() == list(PROGRAMS)
    assert find_language_host(program).samefile(program.with_name("pulumi-language-python"))


@pytest.mark.parametrize(
    ("system", "machine", "suffix", "extension"),
    [("Linux", "aarch64", "linux-arm64", "tar.gz"), ("Darwin", "x86_64", "darwin-amd64", "zip")],
)
def test_one_pinned_archive_provides_etcd_and_etcdutl(
    mirror, tmp_path, monkeypatch, system, machine, suffix, extension
):
    run_on(monkeypatch, system, machine)
    stem, etcd = f"etcd-v{ETCD.version}-{suffix}", unpinned(ETCD, tmp_path)
    name = f"{stem}.{extension}"
    files = {f"{stem}/{program}": printing(ETCD.version) for program in ("etcd", "etcdctl", "etcdutl")}
    path = f"/etcd-io/etcd/releases/download/v{ETCD.version}/{name}"
    mirror.files[path] = archive(name, files)
    (etcd.folder / "SHA256SUMS").write_text(f"{hashlib.sha256(mirror.files[path]).hexdigest()}  {name}\n")
    assert ensure_tool(replace(ETCDUTL, released_with=etcd)) == ensure_tool(etcd).with_name("etcdutl")
    assert (mirror.requests, cached_files()) == ([path], ["etcd", "etcdutl"])


def test_versitygw_is_downloaded(mirror, tmp_path):
    stem = f"versitygw_v{VERSITYGW.version}_Linux_x86_64"
    content = archive(".tar.gz", {f"{stem}/versitygw": printing(f"Version : {VERSITYGW.version}")})
    folder = f"/versity/versitygw/releases/download/v{VERSITYGW.version}"
    mirror.publish(folder, "checksums.txt", {f"{stem}.tar.gz": content})
    assert "released" in ensure_tool(unpinned(VERSITYGW, tmp_path)).parts


def test_pinned_checksum_overrules_the_mirrors(mirror, tmp_path):
    name, etcd, pinned = f"etcd-v{ETCD.version}-linux-amd64.tar.gz", unpinned(ETCD, tmp_path), "0" * 64
    (etcd.folder / "SHA256SUMS").write_text(f"{pinned}  {name}\n")
    content = archive(name, {"etcd/etcd": printing(ETCD.version)})
    mirror.publish(f"/etcd-io/etcd/releases/download/v{ETCD.version}", "SHA256SUMS", {name: content})
    with pytest.raises(ToolError, match=f"wrong checksum: .*, but talos-stacks expects {pinned}"):
        ensure_tool(etcd)
    assert cached_files() == []


@pytest.mark.parametrize(
    ("path", "content", "message"),
    [
        (PATH, archive(NAME, {"pulumi/pulumi": printing("v3.999.0")}), f"{NAME} has the wrong checksum"),
        (PATH, CONTENT[:-20], "has the wrong checksum"),
        (PATH, b"", "has the wrong checksum"),
        (f"{FOLDER}/{CHECKSUMS}", b"<html>\xff", f"{CHECKSUMS} has no checksum for {NAME}"),
    ],
    ids=["other archive", "shorter", "empty", "no checksum"],
)
def test_unverified_archive_is_an_error_and_starts_no_build(mirror, pulumi, path, content, message):
    mirror.files[path] = content
    with pytest.raises(ToolError, match=message):
        ensure_tool(pulumi)
    assert cached_files() == []


def test_invalid_archive_is_an_error(mirror, pulumi):
    mirror.publish(FOLDER, CHECKSUMS, {NAME: b"<html>"})
    with pytest.raises(ToolError, match="is not a valid archive"):
        ensure_tool(pulumi)
    assert cached_files() == []


def test_archive_decides_no_path_link_or_permission(mirror, pulumi, tmp_path):
    outside = tmp_path / "outside"
    others = dict.fromkeys((str(outside), "../../pulumi-a-python", "pulumi/../pulumi-b-python"), b"")
    links = [("pulumi/pulumi", str(outside)), ("pulumi/pulumi-c-python", str(outside))]
    mirror.publish(FOLDER, CHECKSUMS, {NAME: archive(NAME, others | FILES, links)})
    program = ensure_tool(pulumi)
    modes = {path.name: path.lstat().st_mode for path in program.parent.iterdir() if path.name != RECEIPT}
    assert modes == dict.fromkeys(PROGRAMS, 0o100755)
    assert cached_files() == list(PROGRAMS) and not outside.exists()


def hang(request):
    request.server.closing.wait()


def drip(request):
    request.reply(200, length=10**9)
    while not request.server.closing.wait(0.01):
        request.wfile.write(b".")


@pytest.mark.parametrize("path", [PATH, f"{FOLDER}/{CHECKSUMS}"], ids=["archive", "checksums"])
@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (lambda request: request.reply(403), "HTTP 403 for /pulumi/"),
        (lambda request: None, "Server disconnected"),
        (lambda request: request.reply(200, b"half", length=8), "without sending complete message body"),
        (lambda request: request.reply(302, headers=[("Location", request.path)]), "redirects"),
    ],
    ids=["denied", "disconnected", "truncated", "redirect loop"],
)
def test_failed_transfer_falls_back_to_go(mirror, pulumi, path, answer, reason):
    mirror.files[path], lines = answer, []
    assert ensure_tool(pulumi, lines.append).read_text() == "built\n"
    assert lines[1].startswith("==> cannot download pulumi: 127.0.0.1:") and reason in lines[1]
    assert cached_files() == ["pulumi"]


@pytest.mark.parametrize("answer", [hang, drip])
def test_stalled_transfer_falls_back_to_go(mirror, pulumi, monkeypatch, answer):
    monkeypatch.setattr(tools, "_TIMEOUT_BEFORE_BUILD", 0.3)
    mirror.files[f"{FOLDER}/{CHECKSUMS}"], lines = answer, []
    assert ensure_tool(pulumi, lines.append).read_text() == "built\n"
    assert lines[1].endswith("less than 64 KiB arrived in 0.3 s")


def test_endless_file_is_cut_off(mirror, pulumi):
    mirror.files[f"{FOLDER}/{CHECKSUMS}"], lines = bytes(2**21), []
    ensure_tool(pulumi, lines.append)
    assert lines[1].endswith("the file is too large")


def test_release_that_does_not_run_falls_back_to_go(mirror, pulumi):
    mirror.publish(FOLDER, CHECKSUMS, {NAME: archive(NAME, {"pulumi/pulumi": b"\x7fELF"})})
    assert ensure_tool(pulumi).read_text() == "built\n"
    assert cached_files() == ["pulumi"]


def test_platform_without_a_release_falls_back_to_go(mirror, pulumi, monkeypatch):
    run_on(monkeypatch, "Linux", "riscv64")
    assert (ensure_tool(pulumi).read_text(), mirror.requests) == ("built\n", [])


def test_refused_connection_without_go_says_how_to_install(pulumi, record, tmp_path, monkeypatch):
    record.write_text(checksum_line(NAME, CONTENT))
    (tmp_path / "bin/go").unlink()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", f"http://me:hunter2@127.0.0.1:{port}")
    monkeypatch.setattr(sources, "GITHUB", GITHUB)
    lines = []
    with pytest.raises(ToolError, match=r"refused.*install Go .* from https://github.com/pulumi/pulumi/") as caught:
        ensure_tool(pulumi, lines.append)
    assert "hunter2" not in f"{caught.value}{lines}"


def test_failed_download_is_an_error_if_the_fallback_is_off(mirror, pulumi, monkeypatch):
    monkeypatch.setenv("TALOS_STACKS_GO_FALLBACK", "off")
    mirror.files.clear()
    page = f"{mirror.url}/pulumi/pulumi/releases/tag/"
    with pytest.raises(ToolError, match=f"HTTP 404 .*TALOS_STACKS_GO_FALLBACK is off; install pulumi from {page}"):
        ensure_tool(pulumi)
    assert cached_files() == []


def test_earlier_build_needs_no_download(mirror, pulumi):
    built = script(cache_folder() / f"pulumi-{PULUMI.version}/pulumi", "")
    assert (ensure_tool(pulumi), mirror.requests) == (built, [])


def test_redirect_is_followed_without_the_mirrors_credentials(mirror, pulumi, record, monkeypatch):
    record.write_text(checksum_line(NAME, CONTENT))
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", mirror.url.replace("//", "//me:hunter2@"))
    with running_mirror() as storage:
        storage.files["/blob"] = lambda request: request.reply(200, CONTENT, headers=[("Content-Encoding", "gzip")])
        mirror.files[PATH] = lambda request: request.reply(302, headers=[("Location", f"{storage.url}/blob")])
        assert "released" in ensure_tool(pulumi).parts
    assert all(mirror.authorizations) and storage.authorizations == [None]


@pytest.mark.parametrize("path", [PATH, f"{FOLDER}/{CHECKSUMS}"], ids=["archive", "checksums"])
def test_redirect_never_leaves_https(mirror, pulumi, record, tmp_path, monkeypatch, path):
    ca = new_ca("releases")
    (tmp_path / "ca.pem").write_bytes(ca.crt)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("TALOS_STACKS_GO_FALLBACK", "off")
    monkeypatch.delenv("TALOS_STACKS_DOWNLOADS")
    with running_mirror(server_context(ca.issue("maker", [SERVER_AUTH], hosts=["127.0.0.1"]))) as maker:
        monkeypatch.setattr(sources, "GITHUB", maker.url)
        maker.files = mirror.files | {path: lambda it: it.reply(302, headers=[("Location", mirror.url + path)])}
        with pytest.raises(ToolError, match="without HTTPS"):
            ensure_tool(pulumi)
        assert mirror.requests == [] and not record.exists()
        maker.files = mirror.files
        assert "released" in ensure_tool(pulumi).parts


def test_first_download_records_all_platforms_for_a_colleague_with_a_mirror(mirror, pulumi, record, monkeypatch):
    archives = {name: CONTENT + name.encode() for name in PULUMI.release.archives(PULUMI.version).values()}
    mirror.publish(FOLDER, CHECKSUMS, archives | {"source.zip": b""})
    ensure_tool(pulumi)
    assert record.read_text() == "".join(checksum_line(*item) for item in archives.items())
    shutil.rmtree(cache_folder())
    run_on(monkeypatch, "Darwin", "arm64")
    monkeypatch.setattr(sources, "GITHUB", "https://github.invalid")
    del mirror.files[f"{FOLDER}/{CHECKSUMS}"]
    assert "released" in ensure_tool(pulumi).parts


@pytest.mark.parametrize("is_mirror", [False, True])
def test_later_download_must_match_the_record(mirror, pulumi, record, request, is_mirror):
    ensure_tool(pulumi)
    shutil.rmtree(cache_folder())
    if is_mirror:
        request.getfixturevalue("third_party")
    mirror.publish(FOLDER, CHECKSUMS, {NAME: CONTENT + b"changed"})
    with pytest.raises(ToolError, match=r"wrong checksum: .*, but talos-stacks.sum expects"):
        ensure_tool(pulumi)
    assert (cached_files(), record.read_text()) == ([], checksum_line(NAME, CONTENT))


def test_release_that_contradicts_the_record_of_another_platform_is_not_installed(mirror, pulumi, record):
    other = NAME.replace("linux", "darwin")
    record.write_text(checksum_line(other, b"earlier"))
    mirror.publish(FOLDER, CHECKSUMS, {NAME: CONTENT, other: CONTENT})
    with pytest.raises(ToolError, match=f"for {other}, but talos-stacks.sum expects"):
        ensure_tool(pulumi)
    assert cached_files() == []


def test_mirror_is_not_asked_until_the_makers_checksums_are_recorded(mirror, third_party, pulumi, record):
    with pytest.raises(ToolError, match=f"{sources.GITHUB}{FOLDER}/{CHECKSUMS} to talos-stacks.sum"):
        ensure_tool(pulumi)
    assert (mirror.requests, cached_files()) == ([], [])
    record.write_bytes(mirror.files[f"{FOLDER}/{CHECKSUMS}"])
    assert "released" in ensure_tool(pulumi).parts


@pytest.mark.parametrize("line", ["<<<<<<< HEAD\n", checksum_line(NAME, b"")[1:], checksum_line(NAME, b"other")])
def test_damaged_record_is_not_taken_for_a_missing_checksum(mirror, pulumi, record, line):
    record.write_text(checksum_line(NAME, CONTENT) + line)
    with pytest.raises(ToolError, match=r"talos-stacks.sum:2: "):
        ensure_tool(pulumi)
    assert mirror.requests == []


def test_cached_release_is_recorded_in_the_next_project_unless_that_contradicts_it(
    mirror, pulumi, record, tmp_path, monkeypatch
):
    with monkeypatch.context() as outside:
        outside.chdir(tmp_path)
        program = ensure_tool(pulumi)
    assert list(tmp_path.rglob(record.name)) == []
    record.write_text(checksum_line("other.zip", b"").strip())
    assert (ensure_tool(pulumi), mirror.requests.count(PATH)) == (program, 1)
    assert record.read_text() == checksum_line("other.zip", b"") + checksum_line(NAME, CONTENT)
    record.write_text(checksum_line(NAME, b"other"))
    with pytest.raises(ToolError, match="delete that folder"):
        ensure_tool(pulumi)


def test_read_only_project_gets_the_makers_release_and_one_warning(pulumi, record, monkeypatch):
    real_open, lines = Path.open, []

    def open_read_only(path, mode="r", *arguments, **options):
        if path == record and mode == "a":
            raise OSError(errno.EROFS, "Read-only file system", str(path))
        return real_open(path, mode, *arguments, **options)

    monkeypatch.setattr(Path, "open", open_read_only)
    assert ensure_tool(pulumi, lines.append) == ensure_tool(pulumi, lines.append)
    assert len([line for line in lines if line.startswith(f"warning: cannot record checksums in {record}")]) == 1


@pytest.mark.parametrize("command", [["recover", "--stack", "a", "--project"], ["pulumi", "version", "--cwd"]])
def test_record_is_that_of_the_project_that_the_command_names(mirror, pulumi, record, tmp_path, monkeypatch, command):
    monkeypatch.setattr(sources, "read_pins", lambda _: {})
    record.write_text(checksum_line(NAME, b"other"))
    (record.parent / "Pulumi.a.yaml").touch()
    elsewhere = enter_project(tmp_path / "elsewhere", monkeypatch)
    assert main([*command, str(record.parent)]) == 1
    assert (mirror.requests, cached_files(), elsewhere.exists()) == ([PATH], [], False)


def test_concurrent_runs_download_once(mirror, pulumi):
    is_waiting = threading.Event()
    mirror.files[PATH] = lambda request: is_waiting.wait(60) and request.reply(200, CONTENT)

    def ensure(_):
        return ensure_tool(pulumi, lambda line: "waiting" in line and is_waiting.set())

    with ThreadPoolExecutor() as pool:
        first, second = pool.map(ensure, range(2))
    assert first == second and mirror.requests.count(PATH) == 1


def test_killed_download_is_invisible_and_the_next_run_removes_it(mirror, pulumi, record):
    record.write_text(checksum_line(NAME, CONTENT))
    is_started = threading.Event()

    def stall(request):
        request.reply(200, bytes(100_000), length=10**6)
        is_started.set()
        hang(request)

    mirror.files[PATH] = stall
    code = "from talos_stacks.engine import tools as t; t.current_platform = lambda: 'linux-amd64'; "
    with subprocess.Popen([sys.executable, "-c", f"{code}t.ensure_tool(t.PULUMI)"]) as process:
        assert is_started.wait(60)
        process.kill()
    assert NAME in cached_files() and find_tool(pulumi) is None
    mirror.files[PATH] = CONTENT
    ensure_tool(pulumi)
    assert cached_files() == list(PROGRAMS)


def test_damaged_release_is_replaced(pulumi):
    program = ensure_tool(pulumi)
    program.write_bytes(b"")
    assert ensure_tool(pulumi).read_bytes() == FILES["pulumi/pulumi"]


@pytest.mark.parametrize(("value", "host"), [("", "https://github.com"), (" OFF ", None)])
def test_downloads_come_from_github_unless_they_are_off(monkeypatch, value, host):
    monkeypatch.setattr(sources, "GITHUB", GITHUB)
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", value)
    assert download_host() == host


@pytest.mark.parametrize(
    "value", ["no", "0", "/srv/mirror", "http://", "http://a:b", "ftp://me:hunter2@a", "https://a?hunter2"]
)
def test_invalid_setting_is_rejected_without_its_secrets(monkeypatch, value):
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", value)
    with pytest.raises(ToolError, match=r"^TALOS_STACKS_DOWNLOADS: .* is neither off nor the URL") as caught:
        download_host()
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize("tool", [tool for tool in (*TOOLS.values(), OLDER_ETCD) if tool.release])
def test_pinned_checksums_cover_the_pinned_version(tool):
    assert list(tool.pinned_checksums()) in ([], list(tool.release.archives(tool.version).values())), (
        "run `python -m tools.release.checksums`"
    )


def test_pinning_copies_published_checksums_and_rejects_missing_or_changed_ones(mirror, pulumi):
    names = list(PULUMI.release.archives(PULUMI.version).values())
    with pytest.raises(ToolError, match=f"{names[1]} has no published checksum"):
        pin([pulumi], mirror.url)
    mirror.publish(FOLDER, CHECKSUMS, dict.fromkeys([*names, "other.zip"], CONTENT))
    pin([pulumi, ETCDUTL], mirror.url)
    mirror.publish(FOLDER, CHECKSUMS, dict.fromkeys(names, b"changed"))
    with pytest.raises(ToolError, match="differs from the pinned one"):
        pin([pulumi], mirror.url)
    assert pulumi.pinned_checksums() == dict.fromkeys(names, hashlib.sha256(CONTENT).hexdigest())

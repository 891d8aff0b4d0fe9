"""`talos-stacks update`."""

import io
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path

import pytest

from talos_stacks.engine.project_update import release_files
from talos_stacks.engine.project_update.plan import plan_update
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.built_in import short_fingerprints
from talos_stacks.project.environment import reads_running_installation
from talos_stacks.project.lock import ProjectLock, digest
from talos_stacks.project.managed_files import commit, plan_managed_files, staged
from talos_stacks.project.requirements import LOCAL_NOTE, merge_requirements, release_lines, release_pins
from talos_stacks.topology import stackfile
from tests.cli.support import Run
from tests.docs.outputs import assert_documented
from tests.machineconfig.final_configs import build_final_config
from tests.projects import (
    copied_checkout,
    files_added_by_git,
    files_with_all_extras,
    old_project,
    read_files,
    released_files,
    write_files,
)

pytestmark = pytest.mark.slow

TIME, DISCOVERY = "patches/all/26-time.yaml.j2", "patches/all/35-discovery.yaml.j2"
GUARD = "patches/requires-newer-talos-stacks.txt"
VERSION = version("talos-stacks")
Update = Callable[..., tuple[int, str, str]]
ETCD_SUBNETS = "cluster.etcd.advertisedSubnets"
OFFERED_RULES = "out/talos-stacks-update/.gitignore"


@pytest.fixture(autouse=True)
def no_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())


@pytest.fixture
def project(tmp_path: Path) -> Path:
    return old_project(tmp_path / "project")


@pytest.fixture
def update(run: Run, tmp_path: Path) -> Update:
    return lambda *options: run("update", "--project", str(tmp_path / "project"), *options)


def configs(project: Path) -> dict[str, str]:
    """Return the final machine configs of the project's only stack, which must be valid.

    They lack etcd's subnets, which the built-in patch has narrowed since the old projects copied it.
    """
    (name,) = stackfile.names(project)
    plan = make_plan(stackfile.read(name, project).config["cluster"], patches=project / "patches")
    finals = (build_final_config(plan.topology, node, plan.patches[node.name]) for node in plan.topology.nodes)
    return {final.node.name: re.sub(r"advertisedSubnets:\n( +- .*\n)+", "\n", final.text) for final in finals}


def changed_settings(out: str) -> set[str]:
    return set(re.findall(r"^    [-+~] (\S+?)(?:\[\d+\])?:", out.partition("machine config of")[2], re.MULTILINE))


def own_patches(project: Path) -> set[str]:
    return {name for name in read_files(project) if name.startswith("patches/")} - {"patches/README.md", GUARD}


def append(path: Path, text: str) -> None:
    path.write_text(path.read_text() + text)


def test_unmodified_project_becomes_a_new_one(project: Path, update: Update, run: Run, tmp_path: Path) -> None:
    before = configs(project)
    code, out, _ = update("--yes")
    assert code == 0 and changed_settings(out) == {ETCD_SUBNETS}
    gitlab, note = sorted(out.partition("left to you:\n")[2].partition("\nupdated to")[0].splitlines())
    assert gitlab.startswith("  if you use GitLab, renew your copy")
    assert note.startswith("  take the upgrade steps") and "`talos-stacks preview` shows every change" in out
    assert configs(project) == before
    release_files.write_project(tmp_path / "new", ["gitlab", "operator", "renovate"])
    updated = read_files(project)
    del updated[GUARD], updated["Pulumi.homelab.yaml"]
    new = read_files(tmp_path / "new")
    locks = [json.loads(files.pop("talos-stacks.json")) for files in (updated, new)]
    del updated["patches/README.md"], locks[0]["files"]["patches/README.md"]
    assert updated == new  # The project had no workflows in .github/, so it gets none.
    assert locks[0] == locks[1]
    assert reads_running_installation(project / ".venv")
    assert update() == (0, f"{project} is up to date with talos-stacks {VERSION}\n", "")


def test_update_from_another_version_names_the_changelog(update: Update, run: Run, tmp_path: Path) -> None:
    run("new", str(tmp_path / "project"), "--empty")
    lock = tmp_path / "project/talos-stacks.json"
    lock.write_text(json.dumps({**json.loads(lock.read_text()), "version": "0.0.9"}))
    code, out, _ = update("--yes")
    assert code == 0 and json.loads(lock.read_text())["version"] == VERSION
    changelog = Path(out.partition(f"upgrade steps from 0.0.9 to {VERSION}: ")[2].splitlines()[0])
    assert run("manual", str(changelog))[1].startswith("# Changelog")
    assert_documented("project-update", out)


def test_dry_run_shows_the_diff_and_writes_nothing(project: Path, update: Update) -> None:
    before = read_files(project)
    code, out, _ = update("--dry-run")
    assert code == 0 and f"delete {TIME}\n" in out and "+requiredPulumiVersion: '>=3.274.1'" in out
    assert update()[0] == 1, "needs --yes"
    assert read_files(project) == before and not (project / ".venv").is_symlink()


def test_modified_renamed_and_deleted_copies_keep_their_effect(project: Path, update: Update) -> None:
    append(project / TIME, "---\nmachine: {sysctls: {vm.swappiness: '1'}}\n")
    (project / DISCOVERY).unlink()
    (project / "patches/all/25-dns.yaml.j2").rename(project / "patches/all/75-dns.yaml.j2")
    before = configs(project)
    code, out, _ = update("--yes")
    assert code == 0 and f"{TIME} is kept and overrides the built-in patch" in out
    assert configs(project) == before
    disabled = {f"{DISCOVERY}.disabled", "patches/all/25-dns.yaml.j2.disabled"}
    assert own_patches(project) == {TIME, "patches/all/75-dns.yaml.j2", *disabled}


@pytest.mark.parametrize("stack", ["homelab", "prod"])
def test_patches_newer_than_the_project_are_enabled(stack: str, update: Update, tmp_path: Path) -> None:
    project = copied_checkout(tmp_path / "project", "98bf0404", stack)
    before = configs(project)
    code, out, _ = update("--yes")
    assert code == 0 and own_patches(project) == set()
    if stack == "prod":  # The upgrade notes name this corrected rule of the firewall.
        assert changed_settings(out) == {ETCD_SUBNETS, "NetworkRuleConfig/cilium-hubble"}
    else:
        assert changed_settings(out) == {ETCD_SUBNETS} and configs(project) == before
    assert os.access(project / "provider/pulumi-resource-talos-lifecycle", os.X_OK)
    assert "talos-lifecycle" in (project / "Pulumi.yaml").read_text()


def test_machine_config_change_is_shown_by_node(update: Update, tmp_path: Path) -> None:
    project = copied_checkout(tmp_path / "project", "98bf0404", "lab")
    stack = project / "Pulumi.lab.yaml"
    stack.write_text(stack.read_text().replace("role: worker", "role: system", 1))
    code, out, _ = update("--dry-run")
    assert code == 0 and "the machine config of 4 nodes changes:" in out and "\n  lab/lab-worker-01:" in out
    assert "talos-stacks/role" in out


def test_conflict_leaves_patches_alone_until_it_is_resolved(update: Update, tmp_path: Path) -> None:
    project = copied_checkout(tmp_path / "project", "98bf0404", "prod")
    firewall = project / "patches/all/29-firewall.yaml.j2"  # it relies on copies that no longer have a built-in patch
    append(firewall, "{# ours #}\n")
    before, patches = configs(project), own_patches(project)
    code, out, _ = update("--yes")
    assert code == 2 and "conflict: patches/ keeps its copies" in out and "[firewall-locks-out]" in out
    assert "undo your changes to the copies" in out
    assert (configs(project), own_patches(project)) == (before, patches)
    assert not (project / "stacks.mk").exists() and update()[0] == 2
    firewall.write_bytes(released_files("98bf0404")["patches/all/29-firewall.yaml.j2"])
    assert update("--yes")[0] == 0 and own_patches(project) == set()


def test_invalid_stack_file_is_a_conflict(project: Path, update: Update) -> None:
    (project / "Pulumi.other.yaml").write_text("config: {talos-stacks:cluster: {name: other}}\n")
    code, out, _ = update("--yes")
    assert code == 2 and "  other: " in out and (project / TIME).exists()


def test_changed_and_deleted_files_are_left_alone(project: Path, update: Update) -> None:
    append(project / "Makefile", "ours:\n\ttrue\n")
    append(project / "Pulumi.yaml", "backend: {url: 's3://ours'}\n")
    (project / "renovate.json").unlink()
    (project / "stacks.mk").rename(project / "shared.mk")
    (project / "stacks.mk").symlink_to("shared.mk")
    before = read_files(project)
    _, out, _ = update("--yes")
    after = read_files(project)
    assert all(after[name] == before[name] for name in ("Makefile", "stacks.mk")) and "renovate.json" not in after
    assert "Makefile has your changes and is kept; merge the new version from out/talos-stacks-update/Makefile" in out
    assert after["out/talos-stacks-update/Makefile"] == files_with_all_extras()["Makefile"]
    assert b"s3://ours" in after["Pulumi.yaml"] and b"'>=3.274.1'" in after["Pulumi.yaml"]
    assert plan_update(project).is_empty and "\n  Makefile: runs pip with all variables" in update()[1]


@pytest.mark.parametrize("own_rules", ["", "/notes\n", "/notes", "/notes\r\n"])
def test_snapshots_stay_out_of_git_after_an_update(project, update, own_rules):
    append(project / ".gitignore", own_rules)
    write_files(project, {"backups/old.db.age": b"", "notes": b""})
    assert "backups/old.db.age" in files_added_by_git(project)
    _, out, _ = update("--yes")
    write_files(project, {"backups/new.db.age": b""})
    added = files_added_by_git(project)
    assert "backups/new.db.age" not in added and ("notes" not in added) is bool(own_rules)
    assert "git rm --cached '*.db.age'" in " ".join(out.split())
    assert plan_update(project).is_empty


@pytest.mark.parametrize(
    ("rules", "changed"),
    [
        (b"/out/\n/notes\n", [".gitignore"]),
        (b"/out/\n!*.db.age\n", []),
        (b"*.db.age\n", [OFFERED_RULES]),
    ],
)
def test_only_the_rule_for_snapshots_is_added_to_the_users_own(tmp_path, rules, changed):
    (tmp_path / ".gitignore").write_bytes(rules)
    changes = plan_managed_files(tmp_path, {".gitignore": b"/out/\n# etcd\n*.db.age\n"}, None)
    assert [change.name for change in changes.files if change.name in (".gitignore", OFFERED_RULES)] == changed


def test_lock_file_identifies_the_files_of_another_release(update, run, tmp_path, monkeypatch):
    monkeypatch.delenv("LAB_HOME", raising=False)
    project = tmp_path / "project"
    run("new", str(project), "--empty")
    write_files(project, {"Pulumi.lab.yaml": released_files("f5a527b9")["Pulumi.lab.yaml"]})
    earlier = {"stacks.mk": b"earlier\n", "docs/moved/page.md": b"earlier\n", TIME: b"{# earlier #}\n"}
    write_files(project, earlier)
    append(project / "requirements.txt", "dropped==1.0\n")
    lock = json.loads((project / "talos-stacks.json").read_text())
    lock["files"] |= {name: digest(content) for name, content in earlier.items()}
    lock["pins"] = ["dropped==1.0"]
    for source in ("controlplane/50-etcd.yaml.j2", "all/26-time.yaml.j2"):
        word = short_fingerprints()[source]
        lock["patchFingerprints"] = lock["patchFingerprints"].replace(word, f"{word[:4]}0000")
    lock["version"] = "0.0.9"
    (project / "talos-stacks.json").write_text(json.dumps(lock))
    write_files(project, {".lab/lab/run.json": json.dumps({"pid": os.getpid()}).encode()})
    code, out, _ = update("--yes")
    assert "26-time.yaml.j2 has changed" not in out, "it renders to nothing for this stack"
    assert "stop the lab of lab with `talos-stacks lab down --all`" in out and "changelog.md" in out
    assert (
        code == 0
        and "the patch files change no machine config" not in out
        and f"upgrade steps from 0.0.9 to {VERSION}" in out
    )
    assert "the built-in patches/controlplane/50-etcd.yaml.j2 has changed; it applies to lab-controlplane-01" in out
    files = read_files(project)
    assert all(files[name] == content for name, content in release_files.project_files().items())
    assert "stacks.mk" not in files and not (project / "docs/moved").exists() and own_patches(project) == set()


@pytest.mark.parametrize(
    "text",
    [
        '{"name": "talos-stacks", "runtime": "python"}\n',
        "name: talos-stacks\nruntime: python\n...\n",
        "  name: talos-stacks\n  runtime: python\n",
        "name: talos-stacks\nruntime: python\n'requiredPulumiVersion': '>=3.0.0'\n",
    ],
)
def test_project_file_that_another_line_would_break_is_left_to_the_user(text, tmp_path):
    (tmp_path / "Pulumi.yaml").write_text(text)
    changes = plan_managed_files(tmp_path, {"Pulumi.yaml": b"requiredPulumiVersion: '>=3.1.0'\n"}, None)
    assert "Pulumi.yaml" not in [change.name for change in changes.files]
    assert "make sure that it has requiredPulumiVersion: '>=3.1.0'" in changes.notes[0]


def test_checkout_is_rejected(project: Path, update: Update) -> None:
    (project / "pyproject.toml").write_text('[project]\nname = "talos-stacks"\n')
    code, _, err = update("--yes")
    assert code == 1 and "update it with `git pull`" in err


def test_project_works_after_every_step_and_resumes(update: Update, tmp_path: Path) -> None:
    """The oldest release has copies that are only valid together, such as its three firewall patches."""
    project = copied_checkout(tmp_path / "project", "98bf0404", "lab")
    append(project / "Pulumi.lab.yaml", "    firewall: {talosApi: [0.0.0.0/0]}\n")
    before, plan = configs(project), plan_update(project)
    states = []
    with staged(project, plan.files) as pairs:
        for change, pair in zip(plan.files, pairs, strict=True):
            commit(project, [pair])
            if not change.name.startswith(("docs/", "pipelines/")):
                assert configs(project) == before, change.name
            if change.name == "talos-stacks.json":
                states.append({name: text for name, text in read_files(project).items() if not name.endswith(".new")})
    interrupted = write_files(tmp_path / "interrupted", states[0])
    with staged(interrupted, plan_update(interrupted).files) as pairs:
        commit(interrupted, pairs)
    assert read_files(interrupted) == read_files(project)


def test_write_failure_changes_nothing(project: Path, update: Update, monkeypatch: pytest.MonkeyPatch) -> None:
    remaining = iter(range(5))

    def fsync(_: int) -> None:
        if next(remaining, None) is None:
            raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", fsync)
    before = read_files(project)
    code, _, err = update("--yes")
    assert code == 1 and "No space left on device" in err and read_files(project) == before


def test_edit_during_confirmation_is_not_overwritten(
    project: Path, update: Update, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talos_stacks.cli.commands.update.confirm", lambda *_: append(project / TIME, "# ours\n"))
    code, _, err = update()
    assert code == 1 and f"{TIME} changed during the update" in err and (project / TIME).exists()


def test_link_to_the_running_installation_is_kept(project, update):
    (project / ".venv").symlink_to(sys.prefix)
    assert update("--yes")[0] == 0
    assert (project / ".venv").readlink() == Path(sys.prefix)


@pytest.mark.parametrize("pip_fails", [False, True])
def test_own_venv_is_replaced_only_by_a_working_one(
    pip_fails: bool, project: Path, update: Update, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(command: list[object], **_: object) -> subprocess.CompletedProcess[str]:
        if "pip" in command:
            Path(command[0]).parents[1].joinpath("installed").write_bytes(Path(command[-1]).read_bytes())
        return subprocess.CompletedProcess(command, int(pip_fails and "pip" in command))

    monkeypatch.setattr("talos_stacks.project.environment_update.subprocess.run", run)
    monkeypatch.setattr("shutil.which", lambda *_, **__: None)  # so that the checks run no talosctl
    before = read_files(write_files(project, {".venv/pyvenv.cfg": b"old"}))
    code, _, err = update("--yes")
    if pip_fails:
        assert code == 1 and "pip install failed; nothing was updated" in err
        assert read_files(project) == {**before, ".venvs/.gitignore": b"*\n"}
    else:
        assert code == 0 and (project / ".venvs/previous/pyvenv.cfg").read_bytes() == b"old"
        assert {*release_pins()} <= {*(project / ".venv/installed").read_text().splitlines()}


def test_rebuild_keeps_the_staged_requirements(project, update, monkeypatch):
    assert update("--yes")[0] == 0
    requirements = (project / "requirements.txt").read_text()
    shutil.rmtree(project / ".venv")
    older = requirements.replace("\npulumi==", "\npulumi==0.")  # so that no other file changes first
    write_files(project, {".venv/pyvenv.cfg": b"old", "requirements.txt": older.encode()})
    monkeypatch.setattr("talos_stacks.project.environment_update._build", lambda *_: None)
    assert update("--yes")[0] == 0
    assert (project / "requirements.txt").read_text() == requirements != older


@pytest.mark.parametrize(
    ("version", "is_reported"), [("3.14.8", True), ("3.9", True), ("3.15", False), ("system", False)]
)
def test_older_python_in_the_users_version_file_is_reported(version, is_reported, project, update):
    (project / ".python-version").write_text(f"{version}\n")
    assert (".python-version selects Python" in update("--dry-run")[1]) is is_reported


def test_diff_hides_credentials(project: Path, update: Update) -> None:
    text = "talos-stacks @ https://me:hunter2@example.net/old.whl\n--index-url https://example.net/hunter2/simple\n"
    (project / "requirements.txt").write_text(text)
    _, out, _ = update("--dry-run")
    assert "-talos-stacks @ https://***@example.net/old.whl" in out and "hunter2" not in out


def test_requirements_merge_keeps_user_lines_and_replaces_pins() -> None:
    old = "talos-stacks==0.0.1\npulumi==3.260.0\nh2==0.1\nJinja2==3.1.99\n# ours\npulumi-kubernetes==4.0.0\n"
    files, notes = merge_requirements(old, ProjectLock(pins=["h2==0.1"]))
    text, own = files["requirements.txt"], ["Jinja2==3.1.99", "# ours", "pulumi-kubernetes==4.0.0"]
    pins = [pin for pin in release_pins() if not pin.startswith("jinja2==")]
    assert text.splitlines() == [*release_lines(), *pins, *own]
    assert [note.split()[4:7] for note in notes] == [["pulumi", "is", "replaced,"], ["jinja2", "is", "kept;"]]
    assert merge_requirements(text, ProjectLock())[0] == files


@pytest.mark.parametrize(("locked_version", "is_kept"), [(VERSION, True), ("0.0.9", False)])
def test_published_url_of_the_same_release_wins_over_a_local_path(locked_version: str, is_kept: bool) -> None:
    assert LOCAL_NOTE in release_lines()
    line = f"talos-stacks @ https://example.net/talos_stacks-{VERSION}-py3-none-any.whl"
    assert (line in merge_requirements(line, ProjectLock(locked_version))[0]["requirements.txt"]) is is_kept

"""The lab takes each Kubernetes minor version from one folder: on PATH, released, or built."""

import os

import pytest

from talos_stacks.engine.tools import ToolError, cache_folder
from talos_stacks.machinery.releases.compatibility import DEFAULT_KUBERNETES
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import (
    KUBEADM,
    MINORS,
    PROGRAMS,
    build_folder,
    ensure_programs,
    find_programs,
    nearest_minor,
    pinned_version,
    version_in,
)
from talos_stacks.simulator.tools.kubernetes.__main__ import main
from tests.engine.scripts import FAKE_GO, script

V33, V34, V35, V36 = (Contract(1, minor) for minor in (33, 34, 35, 36))


@pytest.fixture
def path(tmp_path, monkeypatch):
    """Two empty folders on PATH, and an empty cache."""
    folders = tmp_path / "first", tmp_path / "second"
    monkeypatch.setenv("PATH", os.pathsep.join(map(str, folders)))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return folders


def install(folder, release, names=PROGRAMS):
    for name in names:
        script(folder / name, f"echo {release}" if name == KUBEADM else f"echo Kubernetes {release}")
    return folder


@pytest.mark.parametrize(
    ("requested", "runs"), [(V35, V35), (V33, V33), (Contract(1, 38), V36), (Contract(1, 30), V33)]
)
def test_nearest_minor_version_runs(requested, runs):
    assert nearest_minor(requested) == runs
    assert pinned_version(runs).startswith(f"{runs}.")


def test_lab_has_the_minor_version_of_a_new_cluster():
    """Copy the newest folder in simulator/tools/kubernetes, change its versions, and run `go mod tidy`."""
    assert DEFAULT_KUBERNETES.contract in MINORS


def test_two_minor_versions_are_found_on_path_at_once(path):
    first, second = install(path[0], "v1.34.3"), install(path[1], "v1.33.4+vendor")
    assert (ensure_programs(V34, print), ensure_programs(V33, print)) == (first, second)
    assert (find_programs("v1.34.9"), find_programs("v1.33.0"), find_programs("v1.35.4")) == (first, second, None)
    assert (version_in(first), version_in(second)) == ("v1.34.3", "v1.33.4")


def test_path_comes_before_a_cached_release_and_that_before_a_build(path):
    assert install(build_folder(V34), pinned_version(V34)) == ensure_programs(V34, print)
    release = install(cache_folder() / "released/kubernetes-1.34.3/bin", "v1.34.3")
    assert ensure_programs(V34, print) == find_programs("v1.34.0") == release
    assert install(path[1], "v1.34.1") == ensure_programs(V34, print)


def test_folder_with_mixed_minor_versions_is_skipped(path):
    install(path[0], "v1.34.3")
    install(path[0], "v1.33.4", PROGRAMS[-1:])
    assert find_programs("v1.34.3") is None and find_programs("v1.33.4") is None


def test_kubeadm_must_be_in_the_same_folder(path):
    without = install(path[0], "v1.34.3")
    complete = install(path[1], "v1.34.1", (*PROGRAMS, KUBEADM))
    assert (ensure_programs(V34, print), ensure_programs(V34, print, KUBEADM)) == (without, complete)


@pytest.mark.parametrize("minor", MINORS, ids=str)
def test_missing_minor_version_is_built_from_its_pins(path, minor):
    script(path[0] / "go", FAKE_GO + 'echo "$PWD $*" > "$2"')
    folder = ensure_programs(minor, print, KUBEADM)
    assert folder == build_folder(minor) == find_programs(pinned_version(minor))
    for name in (*PROGRAMS, KUBEADM):
        pins, *arguments = (folder / name).read_text().split()
        assert pins.endswith(f"kubernetes/{minor}") and arguments[-1] == f"k8s.io/kubernetes/cmd/{name}"


def test_missing_go_names_the_programs_to_install(path):
    with pytest.raises(ToolError, match=r"no folder on PATH has kube-apiserver, .* of Kubernetes v1\.35, and Go"):
        ensure_programs(V35, print)


def test_program_without_a_version_is_reported(path):
    with pytest.raises(ToolError, match="kube-apiserver does not print its version; remove it"):
        version_in(install(path[0], "unknown"))


def test_command_prints_folders_and_rejects_an_unknown_minor_version(path, capsys):
    folder = install(path[0], "v1.34.3", (*PROGRAMS, KUBEADM))
    assert main(["v1.34", "v1.20"]) == 2
    choices = "v1.36, v1.35, v1.34, v1.33"
    assert capsys.readouterr() == (f"{folder}\n", f"the lab has no Kubernetes v1.20; choose from {choices}\n")

"""The choice between the real language host and the fallback."""

import os
import shutil
import subprocess

from talos_stacks.engine.tools import shims


def test_fallback_gives_way_to_the_host_beside_a_linked_pulumi(tmp_path, monkeypatch):
    monkeypatch.setattr(shims, "find_project", lambda: tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    link = tmp_path / "pulumi"
    link.symlink_to(tmp_path / "release/pulumi")

    def host_on_path():
        return shutil.which("pulumi-language-python", path=shims.with_language_host({"PATH": ""}, link)["PATH"])

    assert host_on_path()
    shims.write_script(tmp_path / "release/pulumi-language-python", ["true"])
    assert not host_on_path()


def test_host_of_the_release_wins_over_another_on_path(tmp_path):
    for folder in ("release", "older"):
        shims.write_script(tmp_path / folder / "pulumi-language-python", ["true"])
    path = shims.with_language_host({"PATH": str(tmp_path / "older")}, tmp_path / "release/pulumi")["PATH"]
    assert shutil.which("pulumi-language-python", path=path) == str(tmp_path / "release/pulumi-language-python")


def test_wrapper_of_pulumi_keeps_the_host_of_the_release(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path / "lab"))
    shims.write_script(tmp_path / "release/pulumi-language-python", ["/bin/echo", "official"])
    shims.write_language_host(tmp_path / "lab", tmp_path / "release/pulumi")
    path = shims.with_language_host(os.environ, tmp_path / "lab/pulumi")["PATH"]
    assert subprocess.check_output([shutil.which("pulumi-language-python", path=path)]) == b"official\n"

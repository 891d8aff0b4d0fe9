"""The choice between the real language host and the fallback."""

import shutil

from talos_stacks.pulumi_cli import shims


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

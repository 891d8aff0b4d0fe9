"""A user's dynamic resources work with this Python, although an older one has pickled their providers.

The states in ``dynamic/`` are exports after one ``pulumi up`` of the program there, without stack traces.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.engine.stack import combined_output, run_pulumi
from talos_stacks.engine.tools import PULUMI, ensure_tool
from talos_stacks.engine.tools.shims import write_script

pytestmark = pytest.mark.slow

RECORDED = Path(__file__).with_name("dynamic")
FILES = ("plain.txt", "diffing.txt")


@pytest.fixture(params=["3.14", pytest.param("3.11", marks=pytest.mark.search)])
def pulumi(request, tmp_path, monkeypatch):
    """Run Pulumi in a project whose resources that Python has created."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(RECORDED / "program.py.txt", "__main__.py")
    runtime = {"name": "python", "options": {"toolchain": "pip", "virtualenv": sys.prefix}}
    Path("Pulumi.yaml").write_text(json.dumps({"name": "dynamic", "runtime": runtime}))
    for name in FILES:
        Path(name).write_text("a")
    write_script(tmp_path / "bin/pulumi-resource-pulumi-python", [sys.executable, "-u", "-m", "pulumi.dynamic"])
    variables = os.environ | {
        "PATH": f"{os.environ['PATH']}:{tmp_path}/bin",
        "PULUMI_BACKEND_URL": f"file://{tmp_path}",
        "PULUMI_CONFIG_PASSPHRASE": "test",
        "PULUMI_HOME": str(tmp_path / "home"),
    }

    def run(*arguments, fails=False):
        result = run_pulumi(ensure_tool(PULUMI), *arguments, "--stack", "dev", environment=variables)
        assert bool(result.returncode) is fails, combined_output(result)
        return combined_output(result)

    run("stack", "init")
    run("stack", "import", "--file", str(RECORDED / f"python-{request.param}.json"))
    return run


def test_old_bytecode_never_runs_and_one_update_without_changes_replaces_it(pulumi):
    for command in ("refresh", "destroy"):
        output = pulumi(command, "--yes", "--skip-preview", fails=True)
        assert "bytecode of another Python, so it was not run" in output and "Fatal Python error" not in output
    assert all(Path(name).exists() for name in FILES)

    pulumi("preview", "--expect-no-changes")
    pulumi("up", "--yes", "--skip-preview", "--expect-no-changes")
    plain, diffing = (
        next(
            item for item in json.loads(pulumi("stack", "export"))["deployment"]["resources"] if item.get("id") == name
        )
        for name in FILES
    )
    assert "ciphertext" in plain["inputs"]["__provider"] and "ciphertext" in plain["outputs"]["__provider"]
    assert diffing["inputs"]["__provider"] == diffing["outputs"]["__provider"]

    pulumi("up", "--yes", "--skip-preview", "--refresh", "--expect-no-changes")
    pulumi("destroy", "--yes", "--skip-preview")
    assert not any(Path(name).exists() for name in FILES)


def test_dynamic_resource_works_under_mocks_if_talos_stacks_is_imported_before_pulumi():
    program = """
from talos_stacks import Cluster
import asyncio, pulumi

class Mocks(pulumi.runtime.Mocks):
    call = None
    def new_resource(self, args):
        return "created", {}

class Provider(pulumi.dynamic.ResourceProvider):
    def create(self, props: dict) -> None: ...

class Thing(pulumi.dynamic.Resource): ...

asyncio.set_event_loop(asyncio.new_event_loop())
pulumi.runtime.set_mocks(Mocks())
pulumi.runtime.test(lambda: Thing(Provider(), "thing", {}).id.apply(print))()
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "created\n"

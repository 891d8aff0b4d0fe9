"""Lazy dataclasses behave like any other. Each test has its own process, because the change lasts."""

import subprocess
import sys

import pytest

from tests.checkout import ROOT

CLASSES = """
import dataclasses, inspect, pickle, sys
from talos_stacks.lazy_dataclasses import defer_dataclass_methods

defer_dataclass_methods()
defer_dataclass_methods()
from talos_stacks.program_report.machines import Disk, Machine

@dataclasses.dataclass(frozen=True)
class UsersDisk(Disk):
    label: str = ""

class Subclass(Machine):
    def __init__(self):
        super().__init__(host="pve")
"""
COUNT = """
import dataclasses, sys
compiled = []
sys.addaudithook(lambda event, values: event == "compile" and b"__create_fn__" in values[0] and compiled.append(1))
{start}
print(len(compiled))
"""
STARTS = {
    "program": "import talos_stacks; talos_stacks.tune_process(); talos_stacks.Cluster",
    "command": "from talos_stacks.pulumi_cli.entrypoint import run\n"
    "run(lambda: __import__('talos_stacks.cli.commands.up') and int)",
}


def output_of(code):
    return subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True).stdout


def test_methods_work_from_their_first_use():
    checks = """
assert inspect.isfunction(vars(UsersDisk)["__init__"])
assert list(inspect.signature(Disk).parameters)[:2] == ["name", "slot"]
assert Subclass().host == "pve" and "__eq__" not in vars(Subclass) and Subclass() == Subclass()
assert Disk("a") == pickle.loads(pickle.dumps(Disk("a"))) != Disk("b") and len({Disk("a"), Disk("a")}) == 1
assert repr(dataclasses.replace(Disk("a"), size=1)).startswith("Disk(name='a', slot='', size=1,")
assert all(inspect.isfunction(vars(Disk)[name]) for name in ("__init__", "__eq__", "__hash__"))
for mistake in (lambda: setattr(Disk("a"), "size", 1), lambda: delattr(Disk("a"), "size"), Disk):
    try:
        mistake()
    except (dataclasses.FrozenInstanceError, TypeError) as error:
        print(error)
"""
    assert output_of(CLASSES + checks).splitlines() == [
        "cannot assign to field 'size'",
        "cannot delete field 'size'",
        "Disk.__init__() missing 1 required positional argument: 'name'",
    ]


@pytest.mark.skipif(sys.version_info >= (3, 13), reason="Python compiles the methods of a class together")
@pytest.mark.parametrize("start", STARTS.values(), ids=STARTS)
def test_start_compiles_few_methods(start):
    """The program would otherwise compile over 2,000, and `up` over 1,500."""
    assert 0 < int(output_of(COUNT.format(start=start))) < 800

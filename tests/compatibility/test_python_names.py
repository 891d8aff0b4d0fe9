"""Python code that was written for an earlier release still imports and runs."""

import inspect
import os
import subprocess
import sys
from dataclasses import replace
from importlib import import_module
from importlib.util import find_spec
from pkgutil import resolve_name

import pytest

from talos_stacks.deprecated import renamed
from talos_stacks.deprecated.names import MODULES, NAMES
from talos_stacks.deprecated.shims import SHIMS
from talos_stacks.topology.platforms import PLATFORMS
from tests.checkout import ROOT
from tests.compatibility.library_names import documented_names, library_names
from tests.compatibility.module_pins import FULLY_PINNED, documented_modules, modules_in, promised_modules
from tests.compatibility.pins import pinned

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:.* is deprecated; use:DeprecationWarning")]


def problem_with(pin):
    """Check a line such as ``topology:Topology.node(name, *, strict=)``, where ``=`` marks an optional parameter."""
    module, _, rest = pin.partition(":")
    path, parenthesis, parameters = rest.removesuffix(")").partition("(")
    name, _, member = path.partition(".")
    owner = target = getattr(import_module(module), name, AttributeError)
    if member and owner is not AttributeError:
        is_field = any(member in inspect.get_annotations(base) for base in owner.__mro__)
        target = None if is_field else getattr(owner, member, AttributeError)
    if target is AttributeError:
        return "is missing"
    if not parenthesis:
        return None
    function = target.__init__ if inspect.isclass(target) else target
    if not parameters.startswith("name,") and hasattr(function, "resolve_legacy_init"):
        function = function.resolve_legacy_init()
    takes_self = inspect.isclass(target) or (member and inspect.isfunction(inspect.getattr_static(owner, member)))
    takes_self = takes_self or (
        member and inspect.isfunction(target) and "self" in inspect.signature(target).parameters
    )
    return rejected_call(function, [None] if takes_self else [], parameters)


def rejected_call(function, receiver, parameters):
    successors = getattr(function, "renamed", {})
    positional, _, keyword_only = (part.replace(",", " ").split() for part in parameters.partition("*"))

    def keywords(names):
        return {successors.get(name.rstrip("="), name.rstrip("=")): None for name in names}

    required = [name for name in (*positional, *keyword_only) if not name.endswith("=")]
    calls = [([None] * len(positional), keyword_only), ([], [*positional, *keyword_only]), ([], required)]
    try:
        for arguments, names in calls:
            inspect.signature(function).bind(*receiver, *arguments, **keywords(names))
    except TypeError as error:
        return str(error)
    return None


def python(*arguments, cwd):
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=True)


def test_pinned_names_exist_and_accept_their_arguments():
    pins = pinned("python_names") | pinned("python_exports")
    assert {pin: problem for pin in sorted(pins) if (problem := problem_with(pin))} == {}


def test_pinned_modules_import():
    for name in sorted(pinned("python_modules")):
        assert find_spec(name) if name.endswith("__main__") else import_module(name)


def test_modules_that_earlier_releases_promised_stay_pinned():
    if subprocess.run(["git", "cat-file", "-e", FULLY_PINNED], cwd=ROOT, capture_output=True).returncode:
        pytest.skip("needs the full Git history")
    assert promised_modules() - pinned("python_modules") == set(), "never delete a pin"


def test_modules_that_the_manual_names_are_pinned():
    assert documented_modules() - pinned("python_modules") == set(), "run `make golden`"


def test_dotted_name_stands_for_its_module():
    text = (
        "`talos_stacks.program()`, talos_stacks.lifecycle.health.quorum. See `talos_stacks.components.cluster.Cluster`"
    )
    assert list(modules_in(text)) == [
        "talos_stacks",
        "talos_stacks.lifecycle.health.quorum",
        "talos_stacks.components.cluster",
    ]


def test_new_library_names_are_pinned():
    assert set(library_names()) - pinned("python_names") == set(), "run `make golden`"
    assert documented_names() - pinned("python_exports") == set(), "run `make golden`"


@pytest.mark.parametrize(
    ("pin", "problem"),
    [
        ("topology:load(raw)", None),
        ("topology:unload(raw)", "is missing"),
        ("topology:Topology.knots", "is missing"),
        ("topology:load(raw, strict=)", "too many positional arguments"),
        ("topology:load(raw=)", "missing a required argument: 'raw'"),
    ],
)
def test_pin_check_detects_breaking_changes(pin, problem):
    assert problem_with(pin) == problem


def test_every_old_name_has_its_successor():
    for old, successor in NAMES.items():
        module, _, name = old.rpartition(".")
        assert getattr(import_module(module), name) == resolve_name(successor), old


def test_every_shim_is_listed_under_the_module_that_defines_its_target():
    for module, shims in SHIMS.items():
        assert {resolve_name(f"{module}:{path}").__module__ for path in shims} == {module}


def test_removed_field_is_ignored_with_a_warning():
    with pytest.warns(DeprecationWarning, match="user_data"):
        assert replace(PLATFORMS["proxmox"], user_data=1).user_data is None


def test_old_and_new_module_names_share_their_classes():
    assert import_module("topology.loader").TopologyError is import_module("talos_stacks.topology").TopologyError
    assert import_module("components.cluster").Cluster is import_module("talos_stacks.components.cluster").Cluster
    assert all(import_module(old).__spec__.name == old for old in MODULES)


@pytest.mark.parametrize("statement", ["import topology", "import talos_stacks, findings.text"])
def test_old_module_warns_with_its_successor(statement, tmp_path):
    warning = python("-W", "always::DeprecationWarning", "-c", statement, cwd=tmp_path).stderr
    assert "is deprecated; use talos_stacks." in warning


def test_retired_module_does_not_recommend_an_internal_one(tmp_path):
    result = python("-W", "always::DeprecationWarning", "-c", "import talos_stacks.lazy_dataclasses", cwd=tmp_path)
    assert "is deprecated; use the public Python API" in result.stderr


def test_users_own_modules_are_not_hidden(tmp_path):
    (tmp_path / "page.py").write_text("OWNER = 'user'\n")
    (tmp_path / "components").mkdir()
    (tmp_path / "components/__init__.py").write_text("OWNER = 'user'\n")
    code = "import talos_stacks.components.stack, page, components; print(page.OWNER, components.OWNER)"
    assert python("-c", code, cwd=tmp_path).stdout == "user user\n"


@pytest.mark.parametrize(
    ("command", "successor"),
    [
        ("cli check --help", "talos-stacks"),
        ("lab --help", "talos-stacks-lab"),
        ("engine recover --help", "talos-stacks-pulumi"),
        ("lab.engine recover --help", "talos-stacks-pulumi"),
    ],
)
def test_old_module_commands_run_and_name_their_successor(command, successor, tmp_path):
    result = python("-m", *command.split(), cwd=tmp_path)
    assert any(line.startswith("usage: talos-stacks") for line in result.stdout.splitlines())
    assert f"is deprecated; use {successor}\n" in result.stderr


def test_renamed_attributes_and_keywords_warn_at_the_caller():
    @renamed(old="new")
    class Example:
        def __init__(self, new):
            self.new = new

    with pytest.warns(DeprecationWarning) as warnings:
        assert Example(old=1).old == 1
    assert [(str(warning.message), warning.filename) for warning in warnings] == [
        ("Example(old=) is deprecated; use new=", __file__),
        ("Example.old is deprecated; use new", __file__),
    ]

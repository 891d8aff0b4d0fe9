"""Architecture rules that the contracts in importlinter.toml cannot express."""

import ast
import re
import subprocess
import sys
import tomllib
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import grimp
import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parent.parent
CONFIG = tomllib.loads((ROOT / "importlinter.toml").read_text())["tool"]["importlinter"]
PACKAGES = CONFIG["root_packages"]
PROTECTED = [contract for contract in CONFIG["contracts"] if contract["type"] == "protected"]


def files(*modules):
    """Return the source files of packages or modules, without generated code."""
    roots = [ROOT / module.replace(".", "/") for module in modules]
    candidates = (path for root in roots for path in (*root.rglob("*.py"), root.with_suffix(".py")))
    return sorted(path for path in candidates if path.exists() and "gen" not in path.relative_to(ROOT).parts)


@cache
def syntax(path):
    return list(ast.walk(ast.parse(path.read_text())))


def imports(*paths):
    nodes = [node for path in paths for node in syntax(path)]
    plain = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    return plain | {node.module for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}


def dependencies(*paths):
    """Return the top-level packages that files import, without the standard library."""
    return {module.partition(".")[0] for module in imports(*paths)} - sys.stdlib_module_names


def mentions_simulator(path):
    """Return whether a file names the simulator in a string, which is how it would start it as a process."""
    strings = (node.value for node in syntax(path) if isinstance(node, ast.Constant) and isinstance(node.value, str))
    return any(re.search(r"talos_stacks[./]simulator", string) for string in strings)


@pytest.fixture(autouse=True, scope="module")
def release_syntax_trees():
    yield
    syntax.cache_clear()


def test_every_library_has_a_contract():
    packages = {path.parent.name for path in ROOT.glob("*/__init__.py")} - {"tests"}
    protected = {module for contract in PROTECTED for module in contract["protected_modules"]}
    assert packages == set(PACKAGES)
    assert dependencies(*files(*PACKAGES)) - packages - protected == set()


def test_contracts_allow_only_imports_that_exist():
    unused = [
        (importer, module)
        for contract in PROTECTED
        if contract["name"] != "platforms"
        for importer in contract["allowed_importers"]
        for module in contract["protected_modules"]
        if not any(f"{imported}.".startswith(f"{module}.") for imported in imports(*files(importer)))
    ]
    assert unused == []


def test_modules_have_no_import_cycle():
    """Lazy imports count too."""
    graph = grimp.build_graph(*PACKAGES, exclude_type_checking_imports=False, cache_dir=None)
    imported = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert any(imported.values())
    try:
        TopologicalSorter(imported).prepare()
    except CycleError as error:
        pytest.fail(f"import cycle: {' imports '.join(reversed(error.args[1]))}")


def test_entry_script_imports_only_the_program():
    """It is in no package, so import-linter does not read it."""
    assert dependencies(*files("__main__")) == {"pulumi", "talos_stacks"}


def test_code_for_real_stacks_never_starts_the_simulator():
    real = set(files("components", "talos_stacks")) - set(files("talos_stacks.simulator"))
    assert set(filter(mentions_simulator, real)) == {ROOT / "talos_stacks/cli/commands/lab.py"}


def called_classes(path):
    """Return the full name of everything imported that a file calls or derives from, under whatever alias."""
    names, used = {}, []
    for node in syntax(path):
        if isinstance(node, ast.ImportFrom):
            package = ".".join(path.relative_to(ROOT).parts[: -node.level]) if node.level else ""
            module = ".".join(filter(None, (package, node.module)))
            names |= {alias.asname or alias.name: f"{module}.{alias.name}" for alias in node.names}
        elif isinstance(node, ast.Import):
            names |= {alias.asname: alias.name for alias in node.names if alias.asname}
        elif isinstance(node, ast.Call):
            used += [node.func, *node.args]  # an argument too, as of functools.partial
        elif isinstance(node, ast.ClassDef):
            used += node.bases
    dotted = (ast.unparse(node).partition(".") for node in used if isinstance(node, ast.Name | ast.Attribute))
    return {f"{names.get(first, first)}{dot}{rest}" for first, dot, rest in dotted}


def test_one_function_builds_every_platform_client():
    clients = re.compile(r"talos_stacks\.clients\.(proxmox|openstack|scaleway)[\w.]*\.(Client|Session)")
    users = {path: called_classes(path) for path in files(*PACKAGES)}
    builders = [path for path, names in users.items() if any(map(clients.fullmatch, names))]
    assert builders == [ROOT / "talos_stacks/platforms/clients.py"]
    unchecked = [path for path, names in users.items() if "talos_stacks.platforms.clients.CHECKED_BY_PROGRAM" in names]
    in_provider = ("lifecycle/kubeadm_removal/run.py", "platforms/proxmox/guests.py")
    assert sorted(unchecked) == [ROOT / "talos_stacks" / path for path in in_provider]


def test_nothing_changes_the_import_path():
    assert [path for path in files("__main__", *PACKAGES) if re.search(r"sys\.path[.\[]", path.read_text())] == []


def test_components_import_each_other_relatively():
    """The package has another name in the wheel."""
    assert "components" not in dependencies(*files("components"))


def test_pure_packages_import_no_http_client():
    """import-linter cannot tell ``urllib.request`` from ``urllib.parse``."""
    (pure,) = (contract["source_modules"] for contract in CONFIG["contracts"] if contract["name"] == "pure packages")
    assert [path for path in files(*pure) if imports(path) & {"urllib.request", "http.client"}] == []


def is_call_of(node, *names):
    return isinstance(node, ast.Call) and getattr(node.func, "attr", getattr(node.func, "id", "")) in names


def is_config_text(node):
    return getattr(node, "attr", "") == "text" or is_call_of(node, "render_text")


def is_displayed_path(node):
    is_location = is_call_of(node, "str") and node.args and getattr(node.args[0], "attr", "") == "location"
    return is_location or is_call_of(node, "format_config_path")


def test_rules_search_no_config_text():
    """The text of a setting depends on the contract, so such a rule is silently off for some clusters."""
    searches = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in files(
            "components.changes", "components.rollout", "talos_stacks.lifecycle.updates", "talos_stacks.lifecycle"
        )
        for node in syntax(path)
        if (isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn))
        and is_config_text(node.comparators[0])
    ]
    assert searches == []


def test_no_displayed_path_is_compared():
    comparisons = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in files("components", "talos_stacks")
        for node in syntax(path)
        if (isinstance(node, ast.Compare) and any(map(is_displayed_path, (node.left, *node.comparators))))
        or (is_call_of(node, "startswith", "endswith") and is_displayed_path(node.func.value))
    ]
    assert comparisons == []


def test_tests_share_code_only_through_support_modules():
    def imported(path):
        statements = (node for node in syntax(path) if isinstance(node, ast.ImportFrom) and node.module)
        return {f"{node.module}.{alias.name}" for node in statements for alias in node.names}

    shared = {name for path in set(files("tests")) - set(files("tests.compatibility")) for name in imported(path)}
    assert {name for name in shared if re.match(r"tests\.(.*\.)?(test_|conftest)|components\.", name)} == set()


def test_http_clients_are_built_in_one_place():
    """A client from elsewhere has its library's proxy rules and CAs, which differ from those of the providers."""
    builds = re.compile(r"httpx\.(\w*Client|\w*Transport|get|head|options|post|put|patch|delete|request|stream)\(")
    other_ways = re.compile(r"from httpx|import httpx as|urllib(\.| import )request|http(\.| import )client")
    builders = set()
    for path in {*files(*PACKAGES)} - {*files("talos_stacks.simulator")}:
        source = path.read_text()
        stores = re.findall(r"\b(?:S3Store|from_url)\(", source)
        if builds.search(source) or other_ways.search(source) or len(stores) > source.count("with_proxy_rules("):
            builders.add(path.relative_to(ROOT).as_posix())
    assert builders == {"talos_stacks/clients/http_clients.py"}


STARTS_A_PROCESS = re.compile(
    r"subprocess\.(run|Popen|call|check_\w+)\(|create_subprocess_|os\.(exec|spawn|system)\w*\("
)
OTHER_PROGRAMS = {
    "engine/approval.py": "Git",
    "engine/declaration.py": "the user's program, under mocks",
    "engine/doctor/machine.py": "probes of the operating system",
    "migration/sources/secrets.py": "the tool of an imported project",
    "engine/login.py": "kubectl",
    "machineconfig/helm/rendering.py": "Helm",
    "project/environment_update.py": "the installer",
    "project/workflows.py": "Git",
    "project/revisions.py": "Git",
    "machineconfig/checks/talosctl.py": "talosctl",
    "project/git_ignore.py": "Git",
    "project/install_packages.py": "pip or uv",
    "engine/tools/language_host.py": "the Pulumi program",
    "engine/engine.py": "the keepers of ports and hooks",
    "engine/launcher.py": "the witness",
    "engine/tools/build.py": "Go",
    "engine/wrappers/run.py": "talosctl and kubectl",
    "core/watchdog.py": "the cleanup after a kill",
    "lifecycle/hooks/command.py": "the user's hooks",
}


def test_only_the_launcher_starts_pulumi():
    """If a module starts another program, add it to the list."""
    real = set(files("components", "talos_stacks")) - set(files("talos_stacks.simulator"))
    starting = {path for path in real if STARTS_A_PROCESS.search(path.read_text())}
    assert starting == {ROOT / "talos_stacks" / name for name in (*OTHER_PROGRAMS, "engine/launcher.py")}


def test_ruff_bans_the_sdks_own_test_for_a_preview():
    """It is false under ``set_mocks``, where a component would then contact nodes."""
    command = [sys.executable, "-m", "ruff", "check", "--stdin-filename", "components/new.py"]
    code = "import pulumi\n\npulumi.runtime.is_dry_run()\n"
    assert "TID251" in subprocess.run(command, input=code, cwd=ROOT, capture_output=True, text=True).stdout

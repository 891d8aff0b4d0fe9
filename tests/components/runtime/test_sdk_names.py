"""The pinned Pulumi SDK has every private name that the source reads or patches.

A patch of a name that the SDK has dropped raises no error, and would silently do nothing.
"""

import ast
import json
import subprocess
import sys

from tests.checkout import ROOT

FIND_MISSING = """
import json, pkgutil, sys

def exists(name):
    try:
        pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return False
    return True

print(json.dumps([name for name in sys.argv[1:] if not exists(name)]))
"""


def sdk_imports(tree):
    """Return the full name of everything that a module imports from the SDK, by its local name."""
    names = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names |= {alias.asname or alias.name: alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and not node.level:
            names |= {alias.asname or alias.name: f"{node.module}.{alias.name}" for alias in node.names}
    return {local: name for local, name in names.items() if name.partition(".")[0] == "pulumi"}


def full_name(node, imports):
    """Return the SDK name that an expression refers to, or None."""
    match node:
        case ast.Name(local):
            return imports.get(local)
        case (
            ast.Attribute(owner, str(name))
            | ast.Subscript(ast.Call(ast.Name("vars"), [owner]), ast.Constant(str(name)))
            | ast.Call(ast.Name("getattr" | "setattr"), [owner, ast.Constant(str(name)), *_])
        ):
            prefix = full_name(owner, imports)
            return prefix and f"{prefix}.{name}"
    return None


def private_or_patched_names(source):
    tree = ast.parse(source)
    imports = sdk_imports(tree)
    for node in ast.walk(tree):
        name = full_name(node, imports)
        if name and ("._" in name or isinstance(getattr(node, "ctx", None), ast.Store)):
            yield name


def missing(names):
    """Ask a new process, in which nothing has patched the SDK."""
    return json.loads(subprocess.check_output([sys.executable, "-c", FIND_MISSING, *sorted(names)]))


def test_sdk_has_every_private_name_that_the_source_uses():
    sources = (
        file.read_text() for package in ("components", "talos_stacks") for file in (ROOT / package).rglob("*.py")
    )
    texts = [text for text in sources if "import pulumi" in text or "from pulumi" in text]
    names = {name for text in texts for name in private_or_patched_names(text)}
    assert {"pulumi.runtime.resource._get_stack_trace", "pulumi.runtime.stack._shutdown_callbacks"} <= names
    # The fallback language host reads this name because Pulumi's own does, and `complete_pulumi_sdk` defines it.
    assert missing(names) == ["pulumi.runtime.settings._ErrorAlreadyReported"]


def test_each_form_of_a_patch_is_checked():
    source = """
import pulumi
from pulumi.runtime import stack as renamed

renamed._first = 1
vars(pulumi.log)["_second"] = 2
setattr(renamed, "_third", 3)
pulumi.log.fourth = 4
pulumi.log.debug = 5
"""
    found = missing(set(private_or_patched_names(source)))
    assert {name.rpartition(".")[2] for name in found} == {"_first", "_second", "_third", "fourth"}

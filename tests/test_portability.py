"""Code for real stacks uses nothing that macOS lacks."""

import ast
import re

import pytest

from tests.checkout import ROOT

pytestmark = pytest.mark.slow

LINUX_NAME = re.compile(
    r"memfd_create|pidfd_\w+|prctl|prlimit|sched_[gs]et\w+|epoll|eventfd|pipe2|splice|copy_file_range|fdatasync"
    r"|posix_f\w+|[gs]etxattr|unshare|setns|cpu_affinity|O_TMPFILE|O_PATH|O_DIRECT|AF_NETLINK|AF_PACKET|SO_PEERCRED"
    r"|TCP_KEEPIDLE|TCP_USER_TIMEOUT|CLOCK_BOOTTIME|SIGRTMIN|AF_UNIX|start_unix_server|open_unix_connection"
)
"""Unix sockets are listed because macOS has no abstract ones, and its long temporary paths exceed their limit."""
LINUX_PATH = re.compile(r"Path\(f?'/(proc|sys|run|dev/shm)\b|open\(f?'/(proc|sys|run|dev/shm)\b")
GNU_OR_BASH_4 = re.compile(
    r"\b(mapfile|readarray|declare -[An]|sed -i|grep -\w*P|stat -c|date -d|readlink -f|sha256sum|nproc|flock|timeout)\s"
    r"|\b(cp|mv|rm|ln|mkdir|sed|grep) --\w|\$\{\w+(,,|\^\^|@\w)|&>>|\|&|\bsed .*\\t|\.ONESHELL|\$\(file "
)
SCRIPTS = (
    "pipelines/run",
    "provider/pulumi-resource-talos-lifecycle",
    "talos_stacks/project/template/Makefile",
    "tools/release/install",
)


def linux_only(node):
    """Yield the Linux-only names and paths, except in the body of an ``if`` that tests for the feature."""
    if isinstance(node, ast.If) and re.match(r"hasattr\(os,|sys\.platform == 'linux'", ast.unparse(node.test)):
        children = node.orelse
    else:
        children = ast.iter_child_nodes(node)
    if isinstance(node, ast.Attribute | ast.alias):
        yield from filter(LINUX_NAME.fullmatch, [node.attr if isinstance(node, ast.Attribute) else node.name])
    if isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant | ast.JoinedStr):
        yield from filter(LINUX_PATH.search, [ast.unparse(node)])
    for child in children:
        yield from linux_only(child)


def test_code_for_real_stacks_makes_no_linux_only_call():
    paths = [path for package in ("components", "talos_stacks") for path in (ROOT / package).rglob("*.py")]
    real = [path for path in paths if not {"simulator", "gen"} & {*path.relative_to(ROOT).parts}]
    assert {path: found for path in real if (found := list(linux_only(ast.parse(path.read_text()))))} == {}


@pytest.mark.parametrize("code", ["Path(f'/proc/{pid}/stat')", "os.pidfd_open(1)", "from os import O_TMPFILE"])
def test_linux_only_call_is_found_unless_it_is_guarded(code):
    assert list(linux_only(ast.parse(code)))
    assert not list(linux_only(ast.parse(f"if sys.platform == 'linux': {code}")))


@pytest.mark.parametrize("script", SCRIPTS)
def test_users_scripts_need_neither_gnu_tools_nor_bash_4(script):
    assert not GNU_OR_BASH_4.search(re.sub(r"(?m)(^| )#+ .*", "", (ROOT / script).read_text()))

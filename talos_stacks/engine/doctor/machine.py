"""Check this computer: its tools, its proxy variables, its clock, and what it can reach."""

import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from email.utils import parsedate_to_datetime
from ipaddress import IPv4Address, ip_network
from pathlib import Path

from talos_stacks.clients.image_factory import FactoryError, read_date
from talos_stacks.core.errors import CliError
from talos_stacks.core.macos_hints import GUIDE, is_macos, with_local_network_hint
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.engine import stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.tools import PULUMI, ToolError, find_tool, format_version, version_of, version_problem
from talos_stacks.engine.tools.plugins import find_plugin, package_version
from talos_stacks.engine.tools.shims import find_language_host
from talos_stacks.engine.tools.sources import DOWNLOADS_VARIABLE, PIN_VARIABLE, download_host, is_fallback_allowed
from talos_stacks.engine.workspace.projectfile import read_setting
from talos_stacks.findings import Finding, FindingsError, join_names
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig.checks.talosctl import client_version
from talos_stacks.platforms.bare_metal.servers import is_reachable
from talos_stacks.project.environment import older_python_in
from talos_stacks.project.lock import read_lock
from talos_stacks.project.release import installed_release
from talos_stacks.topology import IMAGE_FACTORY, Node
from talos_stacks.topology.platforms import PROVIDERS
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_OWN_PROGRAM = "create it with talos-stacks in it, as in docs/how-to/library.md#set-up-the-project"
_PULUMI_ADDRESS = IPv4Address("127.0.0.1")
_TIMEOUT_SECONDS = 5.0
_MAX_SKEW_SECONDS = 60.0
"""With a clock that is minutes off, object stores reject requests and new certificates may not be valid yet."""


def check_pulumi(_: CheckTarget) -> Iterator[Finding]:
    executable, problem = find_tool(PULUMI), "pulumi is not on PATH"
    if path := shutil.which(PULUMI.name):
        problem = version_problem(PULUMI, Path(path))
    if executable:
        yield _diagnose_pulumi(executable)
        if path and problem:
            hint = f"install pulumi {PULUMI.version}, or use `talos-stacks up` instead of plain `pulumi up`"
            yield notice("pulumi on PATH", problem, hint)
    else:
        yield _diagnose_missing_pulumi(problem)


def _diagnose_pulumi(executable: Path) -> Finding:
    numbers = version_of(PULUMI, executable) or ()
    found = f"pulumi {format_version(numbers)}, {executable}"
    if numbers <= tuple(map(int, PULUMI.version.split("."))):
        return passed("engine", found)
    message = f"{found}, is newer than {PULUMI.version}, the newest that this talos-stacks was tested with"
    return notice("engine", message, f"to use {PULUMI.version} instead, set {PIN_VARIABLE}=on")


def _diagnose_missing_pulumi(problem: str) -> Finding:
    try:
        can_download, can_build = download_host(), is_fallback_allowed() and shutil.which("go")
    except ToolError as error:
        return failure("engine", str(error))
    if can_download:
        return notice("engine", f"{problem}; the first run will download pulumi {PULUMI.version}")
    if can_build:
        return notice("engine", f"{problem}; the first run will build it, which takes {PULUMI.build_time}")
    hint = f"install pulumi, or unset {DOWNLOADS_VARIABLE}"
    return failure("engine", f"{problem}, downloads are off, and Go is not available to build it", hint)


def check_language_host(_: CheckTarget) -> Iterator[Finding]:
    """Check for the Python language host, which is part of Pulumi's official releases."""
    pulumi = find_tool(PULUMI)
    if executable := find_language_host(pulumi):
        yield passed("language host", str(executable))
    elif pulumi:
        hint = "`talos-stacks up` uses a built-in fallback; for plain `pulumi up`, install an official Pulumi release"
        yield notice("language host", "pulumi-language-python is neither beside pulumi nor on PATH", hint)


def check_virtualenv(subject: CheckTarget) -> Iterator[Finding]:
    """Check the project's virtual environment, and that this talos-stacks is the version it pins."""
    is_generated = _is_generated(subject.folder)
    options = {"virtualenv": ".venv"} if is_generated else _runtime_options(subject.folder)
    if name := options.get("virtualenv"):
        python_path = subject.folder / name / "bin/python"
        if not python_path.exists():
            problem = f"{subject.folder} has no {name}, which Pulumi runs the program in"
            yield failure("program", problem, "talos-stacks update" if is_generated else _OWN_PROGRAM)
            return
        if older := older_python_in(subject.folder / name / "pyvenv.cfg"):
            problem = f"{name} has Python {older}, but talos-stacks needs 3.15 or newer"
            yield failure("program", problem, "talos-stacks update" if is_generated else _OWN_PROGRAM)
            return
        if options.get("toolchain", "pip") == "pip" and not _succeeds(str(python_path), "-m", "pip", "--version"):
            problem = f"`python -m pip` fails in {name}, and Pulumi runs it before every preview"
            alternative = ", or remove .venv and run `talos-stacks update`" if is_generated else ""
            yield failure("pip", problem, f"{python_path} -m ensurepip{alternative}")
    current = installed_release()
    requirements = subject.folder / "requirements.txt"
    text = requirements.read_text(encoding="utf-8") if requirements.exists() else ""
    pinned = re.search(r"^talos-stacks(?:==| @ \S+/talos_stacks-)([^\s-]+)", text, re.M)
    python = ".".join(map(str, sys.version_info[:3]))
    if pinned and pinned[1] != current:
        move = "move the project to this release with `talos-stacks update`" if is_generated else "change that pin"
        hint = f"install talos-stacks {pinned[1]}, or {move}"
        yield failure("program", f"this is talos-stacks {current}, but requirements.txt pins {pinned[1]}", hint)
    else:
        yield passed("program", f"talos-stacks {current}, Python {python}")


def _is_generated(folder: Path) -> bool:
    """Return whether `talos-stacks new` wrote the project. `update` would fill any other with the standard files."""
    try:
        lock = read_lock(folder)
    except FindingsError:  # `check` reports that.
        return False
    if lock:
        return bool(lock.version)
    is_checkout = (folder / "talos_stacks").is_dir()
    return (folder / "stacks.mk").is_file() and not is_checkout  # as the releases without a lock file wrote it


def _runtime_options(folder: Path) -> Mapping[str, str]:
    options = read_setting(folder, "runtime", "options")
    return {key: str(value) for key, value in options.items()} if isinstance(options, dict) else {}


def _succeeds(*command: str) -> bool:
    try:
        return subprocess.run(command, capture_output=True, check=False).returncode == 0
    except OSError:
        return False


def check_plugins(subject: CheckTarget) -> Iterator[Finding]:
    providers = ["talos"]
    if subject.topology and (provider := PROVIDERS.get(subject.topology.platform.kind)):
        providers.append(provider.package)
    for name in providers:
        if executable := find_plugin(name):
            yield passed(f"plugin {name}", str(executable))
        else:
            message = f"{package_version(name)} is not installed; the first run downloads it from github.com"
            yield notice(
                f"plugin {name}",
                message,
                "without Internet access, install the offline bundle (docs/how-to/install.md)",
            )


def check_namespaces(_: CheckTarget) -> Iterator[Finding]:
    """Check that the kernel allows the namespaces that isolate the lab. Real stacks need none."""
    hint = "real stacks are not affected; see docs/how-to/rehearse.md#allow-namespaces"
    if not shutil.which("unshare"):
        yield notice("lab", "needs Linux namespaces, which cannot be checked without `unshare`", hint)
    elif any(_succeeds("unshare", *user, "--net", "--mount", "true") for user in (["--map-root-user"], [])):
        yield passed("lab", "the kernel allows its namespaces")
    else:
        yield notice("lab", "the kernel denies the user and network namespaces for a rehearsal", hint)


def check_tools(subject: CheckTarget) -> Iterator[Finding]:
    missing = [name for name in ("talosctl", "kubectl") if not shutil.which(name)]
    if missing:
        yield notice("tools", f"not on PATH: {', '.join(missing)}; useful for operators, but not required")
    else:
        yield passed("tools", "talosctl and kubectl are on PATH")
    if subject.topology and (talosctl := shutil.which("talosctl")):
        newest = max(map(subject.topology.talos_of, subject.topology.nodes))
        major, minor = client_version(talosctl)
        if (major, minor) < (newest.major, newest.minor):
            found = f"is v{major}.{minor}" if major else "reports no version"
            message = f"{talosctl} {found}, so it may not decode the configs of Talos {newest}, and `check` skips it"
            yield notice("talosctl", message, f"install talosctl {newest}")


def check_proxy(subject: CheckTarget) -> Iterator[Finding]:
    """Report variables that divert the connection from the program to Pulumi."""
    if variable := _pulumi_proxy(os.environ):
        problem = (
            f"{variable} sends the program to Pulumi through a proxy: `talos-stacks up` works, plain `pulumi` does not"
        )
        exceptions = "no_grpc_proxy" if "no_grpc_proxy" in os.environ else "no_proxy"
        yield notice("proxy", problem, f"add {_PULUMI_ADDRESS} to {exceptions}, in lowercase")


def _pulumi_proxy(environment: Mapping[str, str]) -> str | None:
    """Return the variable that gRPC applies to Pulumi's address. It reads lowercase names, and proxies loopback."""
    for entry in environment.get("no_grpc_proxy", environment.get("no_proxy", "")).split(","):
        with suppress(ValueError):
            if _PULUMI_ADDRESS in ip_network(entry.strip(), strict=False):
                return None
    return next((name for name in ("grpc_proxy", "https_proxy", "http_proxy") if environment.get(name)), None)


def check_factory_and_clock(subject: CheckTarget) -> Iterator[Finding]:
    """Check that the Image Factory is reachable, as every update needs it, and compare the clock with its Date."""
    url = str(subject.topology.image_factory) if subject.topology else IMAGE_FACTORY
    try:
        date = read_date(url, timeout=_TIMEOUT_SECONDS)
    except FactoryError as error:
        message = f"cannot reach {url}: {error}"
        yield failure("image factory", message, "allow this machine to reach it, or set another in imageFactory")
        return
    yield passed("image factory", url)
    if not date:
        return
    skew = time.time() - parsedate_to_datetime(date).timestamp()
    if abs(skew) > _MAX_SKEW_SECONDS:
        message = f"is {abs(skew):.0f} s {'ahead of' if skew > 0 else 'behind'} the clock of {url}"
        yield failure("clock", message, "set the clock; certificates and signed requests depend on it")
    else:
        yield passed("clock", "accurate to within a minute")


def check_ca_bundle(_: CheckTarget) -> Iterator[Finding]:
    """Note that the other checks of a Mac trust a bundle which the providers do not read."""
    if is_macos() and os.environ.get("SSL_CERT_FILE"):
        message = "not checked: whether the providers trust the CAs in SSL_CERT_FILE, which they ignore on macOS"
        yield notice("CAs", message, f"add each private CA to the keychain too ({GUIDE})")


def check_nodes(subject: CheckTarget) -> Iterator[Finding]:
    """Check that bare-metal nodes accept connections on the Talos API port. One with a BMC may be powered off."""
    topology = subject.topology
    if topology is None or topology.platform.kind != "bare-metal":
        return
    nodes = [node for node in topology.nodes if not bmc_of(node)]
    with ThreadPoolExecutor(64) as executor:
        indirect = [node for node, ok in zip(nodes, executor.map(is_reachable, nodes), strict=True) if not ok]
    proxied = _proxied_nodes(subject, indirect) if indirect else []
    if unreachable := [node.name for node in indirect if node not in proxied]:
        names = join_names(unreachable, limit=5)
        message = f"{len(unreachable)} of {len(nodes)} are unreachable on port {TALOS_API_PORT}: {names}"
        hint = with_local_network_hint("boot them from a Talos image, and check the network path to them")
        yield failure("machines", message, hint)
    elif nodes:
        which = "" if len(nodes) == len(topology.nodes) else " without a BMC"
        through = f", {len(proxied)} of them through a Talos endpoint" if proxied else ""
        yield passed("machines", f"all {len(nodes)}{which} are reachable{through}")


def _proxied_nodes(subject: CheckTarget, nodes: list[Node]) -> list[Node]:
    """Return the nodes that answer through a Talos endpoint, which needs the credentials of a deployed cluster."""
    if subject.stack is None or subject.topology is None or find_tool(PULUMI) is None:
        return []
    use_routes(subject.topology)
    try:
        answers = running_configs.fetch_configs(nodes, stack_state.read(subject.stack).credentials)
    except CliError:
        return []
    return [answer.node for answer in answers if not answer.error]

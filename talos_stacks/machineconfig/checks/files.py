"""Files that a patch puts on a machine, and those that the control plane's components are told of."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.paths import MAIN, Path, leaves, written
from talos_stacks.machineconfig.templates.context import DOCUMENTS
from talos_stacks.machinery.arguments import OWN

_FILES = ("machine", "files")
_MADE_ANYWAY = ("/etc/cri/conf.d/20-customization.part", "/etc/kubernetes/manifests")
"""What Talos takes for itself, or makes outside of /var."""
_NAMES_A_FILE = re.compile(r"(?:^|-)(?:config|file|kubeconfig)$|(?:ca|cert|key)file$")
_IN_THE_POD = ("/etc/ssl", "/system", "/usr", "/var/log/audit/kube")
"""What a component sees without a volume."""
_WEBHOOKS = (
    (MAIN, ("cluster", "apiServer", "admissionControl")),
    (MAIN, ("cluster", "apiServer", "authorizationConfig")),
    ("KubeAdmissionControlConfig", ("configuration",)),
    ("KubeAuthorizerConfig", ("webhook",)),
)
"""What is said of webhooks, by kind."""
_ANYBODY = 0o004
_OF_TALOS = "anonymous-auth"
_TWICE = {
    "anonymous": (_OF_TALOS, "take it out: Talos lets nobody in without a name"),
    "jwt": ("oidc-issuer-url", "say all of it in the file, and leave apiServer.oidc out of the stack file"),
}
"""Fields of an AuthenticationConfiguration, the argument that says the same, and the cure."""


@dataclass(frozen=True)
class _Named:
    """A file that a component is told of, and the place that names it."""

    component: str
    name: str
    title: str
    path: Path


@dataclass(frozen=True)
class _Machine:
    """The files and mounts of a machine's configuration."""

    final: Final

    @cached_property
    def files(self) -> Mapping[str, tuple[Path, Any]]:
        """What is written to the machine, by path."""
        return {
            posixpath.normpath(file.get("path", "")): (path, file) for _, path, file in self.final.all_at(*_FILES, "*")
        }

    def on_the_machine(self, named: _Named) -> str:
        """Where a file is that a component sees; nothing where it sees none."""
        volumes = self.final.find("cluster", named.component, "extraVolumes") or ()
        mounts = {each.get("mountPath", "").rstrip("/"): each.get("hostPath", "") for each in volumes if each}
        above = [mount for mount in mounts if f"{named.name}/".startswith(f"{mount}/")]
        mount = max(above, key=len, default=None)
        return "" if mount is None else posixpath.normpath(mounts[mount] + named.name.removeprefix(mount))


def makes_new_files_below_var(final: Final) -> Iterator[Finding]:
    """A new file is below /var: all else is read-only, and with such a file a machine does not boot."""
    for _, path, file in final.all_at(*_FILES, "*"):
        place = posixpath.normpath(file.get("path", ""))
        is_made = place.startswith(("/var/", *_MADE_ANYWAY))
        if file.get("op") == "create" and not is_made:
            message = f"makes {place}, and a machine does not boot with a new file outside of /var"
            yield final.finding(message, "choose a path below /var", path=(*path, "path"), value=place)


def shows_components_their_files(final: Final) -> Iterator[Finding]:
    """A component of the control plane sees each file that it is told of, and may read it, or it does not start."""
    machine = _Machine(final)
    for named in _named(final):
        component, place = COMPONENTS[named.component], machine.on_the_machine(named)
        path, file = machine.files.get(place, ((), None))
        if not place:
            message = f"{component} does not see {named.name}, which is mounted nowhere in its pod"
            yield final.finding(message, _how_to_mount(final, named), title=named.title, path=named.path)
        elif file is not None and not file.get("permissions", 0) & _ANYBODY:
            message = f"{component}, which is not root, may not read {place}"
            yield final.finding(message, "set permissions: 0o444", path=(*path, "permissions"))


def writes_the_files_of_components(final: Final) -> Iterator[Finding]:
    """Something writes each file that a component of the control plane is told of: without it, it does not start."""
    machine = _Machine(final)
    for named in _named(final):
        place = machine.on_the_machine(named)
        if place and place not in machine.files:
            message = f"{COMPONENTS[named.component]} does not start before there is {place}, which no patch writes"
            yield final.finding(message, f"write it with {written(MAIN, _FILES)}", title=named.title, path=named.path)


def says_once_who_may_log_in(final: Final) -> Iterator[Finding]:
    """The file of authentication-config says nothing that an argument says too: the API server refuses to have both."""
    machine, arguments = _Machine(final), final.find("cluster", "apiServer", "extraArgs") or {}
    for named in _named(final) if "authentication-config" in arguments else ():
        path, file = machine.files.get(machine.on_the_machine(named), ((), {}))
        for field, (argument, cure) in _TWICE.items():
            is_given = argument in arguments or argument == _OF_TALOS
            if named.path[-1] == "authentication-config" and is_given and f"\n{field}:" in f"\n{file.get('content')}":
                message = f"the API server does not start with {field} in this file beside the argument {argument}"
                yield final.finding(message, cure, path=(*path, "content"))


def _how_to_mount(final: Final, named: _Named) -> str:
    if final.topology.versions.contract >= DOCUMENTS:
        return "leave it out: from contract v1.14 on nothing can be mounted there"
    return f"mount it with cluster.{named.component}.extraVolumes"


def _named(final: Final) -> Iterator[_Named]:
    """The files that arguments name, and the kubeconfigs of webhooks."""
    for component in COMPONENTS:
        section = ("cluster", component, "extraArgs")
        for argument, value in (final.find(*section) or {}).items():
            for each in value if isinstance(value, list) else [value]:
                if _NAMES_A_FILE.search(argument) and argument not in OWN[component]:  # of those their own check speaks
                    yield from _seen(_Named(component, str(each), MAIN, (*section, argument)))
    for kind, root in _WEBHOOKS:
        for title, path, given in final.all_at(*root, kinds=(kind,)):
            for below, value in leaves(given):
                if below[-1:] == ("kubeConfigFile",):
                    yield from _seen(_Named("apiServer", str(value), title, (*path, *below)))


def _seen(named: _Named) -> Iterator[_Named]:
    """Only paths, and none that the pod has anyway."""
    if named.name.startswith("/") and not named.name.startswith(_IN_THE_POD):
        yield named

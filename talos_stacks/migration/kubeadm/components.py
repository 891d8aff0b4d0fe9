"""The components of the control plane: their arguments, environments and volumes in Talos's words."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from talos_stacks.machinery.arguments import OWN
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.strictness import LISTS_IN_ARGS
from talos_stacks.migration.kubeadm.configuration import SECTIONS, Argument, Variable, Volume
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, Transcript
from talos_stacks.migration.kubeadm.effective_args import Running

Special = Mapping[str, Callable[[tuple[Argument, ...]], object]]
"""Arguments that need more than to be carried over, by their names."""

_JOINED = frozenset(
    (
        *("api-audiences", "authorization-mode", "cors-allowed-origins", "disable-admission-plugins"),
        *("enable-admission-plugins", "feature-gates", "oidc-required-claim", "oidc-signing-algs", "runtime-config"),
        "tls-cipher-suites",
    )
)
"""Arguments of which several are the same as one with commas."""
_PASSWORD = re.compile(r"://[^/@]*:[^/@]+@")
_SECRET = re.compile(r"(?i)passw|secret|token|credential|_key$")
_OWN_FILE = "bring the file with machine.files below /var, and mount it, in a patch of your own; then waive this"


@dataclass(frozen=True)
class Carrier:
    """Carries one component over. ``replaced`` are paths of files that Talos has its own of."""

    running: Running
    out: Transcript
    special: Special
    replaced: frozenset[str] = frozenset()

    def carry(self) -> None:
        """Carry everything, or say what cannot be."""
        for name, arguments in self.running.arguments.items():
            self.special.get(name, self._argument)(arguments)
        for volume in self.running.volumes:
            self._volume(volume)
        for variable in self.running.variables:
            self._variable(variable)
        self._resources()

    def _argument(self, arguments: tuple[Argument, ...]) -> None:
        section, (first, *_) = self.running.section, arguments
        waiver = f"{section}.{first.name}"
        if first.name in OWN[section]:  # of all releases: an upgrade may follow
            message = f"is --{first.name}, which Talos sets itself: with another one {SECTIONS[section]} does not start"
            cure = "take it out of the cluster first, or waive it to take Talos's"
            self.out.refuse(first.place, first.value, message, cure, waiver)
        elif first.name != "etcd-prefix" and any(each.value.startswith("/") for each in arguments):
            self.out.refuse(
                first.place, first.value, "is a path of the machine, which Talos has not", _OWN_FILE, waiver
            )
        else:
            carry_argument(section, arguments, self.out)

    def _resources(self) -> None:
        """Carry what somebody has given a component in its manifest; etcd is no pod on Talos."""
        section, given = self.running.section, self.running.resources
        if not given:
            return
        shown = ", ".join(f"{kind} {name} {each}" for kind, values in given.items() for name, each in values.items())
        if section == "etcd":
            self.out.change(self.running.place, shown, "etcd is no pod on Talos, and has what it needs")
            return
        self.out.patch(CONTROL_PLANES, ("cluster", section, "resources"), given)
        self.out.carry(self.running.place, shown, f"cluster.{section}.resources, edited by hand in the manifest")

    def _volume(self, volume: Volume) -> None:
        if any(f"{path}/".startswith(f"{volume.mount_path.rstrip('/')}/") for path in self.replaced):
            self.out.change(volume.place, volume.host_path, "is not mounted: Talos has its own")
            return
        message = f"is mounted as {volume.name}, and Talos has no such path"
        name = f"{self.running.section}.extraVolumes.{volume.name}"
        self.out.refuse(volume.place, volume.host_path, message, _OWN_FILE, name)

    def _variable(self, variable: Variable) -> None:
        section, name = self.running.section, f"{self.running.section}.extraEnvs.{variable.name}"
        if variable.value is None:
            cure = "give it a value, or waive it to leave it out"
            self.out.refuse(variable.place, variable.name, "comes from elsewhere (valueFrom)", cure, name)
        elif section == "etcd":
            cure = "take it out, or waive it to leave it out"
            self.out.refuse(variable.place, variable.name, "is a variable, and etcd gets none on Talos", cure, name)
        elif _PASSWORD.search(variable.value) or _SECRET.search(variable.name):
            cure = 'ask for it with {{ secret("...") | flow }} in a patch of your own, and waive this'
            self.out.refuse(
                variable.place, variable.name, "holds what looks like a secret, which no file may have", cure, name
            )
        else:
            self.out.patch(CONTROL_PLANES, ("cluster", section, "env", variable.name), variable.value)
            self.out.carry(variable.place, variable.name, f"cluster.{section}.env")


def carry_argument(section: str, arguments: tuple[Argument, ...], out: Transcript, *notes: str) -> None:
    """Carry an argument over as it is; several of one name stand in a list, or with commas between them."""
    first, values = arguments[0], [each.value for each in arguments]
    value: str | list[str] = ",".join(values)
    if len(values) > 1 and first.name not in _JOINED:
        value = values
        if release_of(out.stack["versions"]["talos"]) < LISTS_IN_ARGS:
            message = f"are all --{first.name}, of which this Talos takes one"
            cure = "name Talos v1.13.6 or newer with --talos, or waive it to keep the first alone"
            out.refuse(first.place, ", ".join(values), message, cure, f"{section}.{first.name}")
            value = values[0]
    out.patch(CONTROL_PLANES, ("cluster", section, "extraArgs", first.name), value, *notes)
    edited = ", edited by hand in the manifest" if first.by_hand else ""
    out.carry(first.place, value, f"cluster.{section}.extraArgs.{first.name}{edited}")


def contradicts(argument: Argument, field: str, out: Transcript) -> None:
    """Refuse a network that only one component has: Services and pods of one cluster would get addresses of two."""
    message = f"is --{argument.name}, and {field} says another network"
    out.refuse(argument.place, argument.value, message, "find out which one is right, and make them equal")

"""Convert the flags, environment variables, volumes and resources of a control plane component."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from talos_stacks.core.secrets.public import is_public_text
from talos_stacks.machinery.arguments import MANAGED_ARGUMENTS
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.releases.talos_features import accepts_argument_lists
from talos_stacks.migration.kubeadm.configuration import SECTIONS, Argument, Variable, Volume
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder, holds_secret
from talos_stacks.migration.kubeadm.static_pods import EffectiveSettings

FlagHandlers = Mapping[str, Callable[[tuple[Argument, ...]], object]]
"""Handlers for the flags that cannot simply be copied, by flag name."""

_EDITED = "manually edited in the manifest"
_COMMA_SEPARATED = frozenset(
    (
        *("api-audiences", "authorization-mode", "cors-allowed-origins", "disable-admission-plugins"),
        *("enable-admission-plugins", "feature-gates", "oidc-required-claim", "oidc-signing-algs", "runtime-config"),
        "tls-cipher-suites",
    )
)
"""Flags for which repeating the flag equals one comma-separated value."""
MISSING_HOST_PATH = "is a host path that does not exist on Talos"
_SYSTEM_CAS = ("/usr/share/ca-certificates", "/etc/pki/tls", "/etc/pki/ca-trust")
"""The folders of the operating system's CAs, which Kubespray mounts."""
_MOUNT_HINT = "add and mount the file in your own patch (machine.files, under /var), then waive this"
_FLAG_FILE_HINT = (
    "add the file, its mount and this flag in your own patch"
    " (docs/how-to/migrate-from-kubeadm.md#files-that-flags-name), then waive this"
)


@dataclass(frozen=True)
class ComponentConverter:
    """Converts one component. ``replaced`` holds the paths of files that Talos provides itself."""

    running: EffectiveSettings
    out: ConversionBuilder
    special: FlagHandlers
    replaced: frozenset[str] = frozenset()

    def convert(self) -> None:
        for name, arguments in self.running.arguments.items():
            self.special.get(name, self._convert_argument)(arguments)
        for volume in self.running.volumes:
            self._convert_volume(volume)
        for variable in self.running.variables:
            self._convert_variable(variable)
        self._convert_resources()

    def _convert_argument(self, arguments: tuple[Argument, ...]) -> None:
        section, (first, *_) = self.running.section, arguments
        waiver = f"{section}.{first.name}"
        if first.name in MANAGED_ARGUMENTS[section]:  # the flags of all Talos releases, because an upgrade may follow
            message = f"overrides --{first.name}, which Talos sets itself, so {SECTIONS[section]} would not start"
            hint = "remove the flag from the cluster first, or waive this to use Talos's value"
            self.out.reject(first.location, first.value, message, hint, waiver)
        elif first.name != "etcd-prefix" and any(argument.value.startswith("/") for argument in arguments):
            self.out.reject(first.location, first.value, MISSING_HOST_PATH, _FLAG_FILE_HINT, waiver)
        else:
            convert_argument(section, arguments, self.out)

    def _convert_resources(self) -> None:
        """Convert resource requests and limits that were edited in the manifest."""
        section, resources = self.running.section, self.running.resources
        if not resources:
            return
        summary = ", ".join(
            f"{kind} {name} {amount}" for kind, amounts in resources.items() for name, amount in amounts.items()
        )
        if section == "etcd":
            self.out.change(self.running.location, summary, "dropped because etcd runs as a system service on Talos")
            return
        path = ("cluster", section, "resources")
        self.out.copy(self.running.location, summary, CONTROL_PLANES, path, resources, remark=_EDITED)

    def _convert_volume(self, volume: Volume) -> None:
        if any(f"{path}/".startswith(f"{volume.mount_path.rstrip('/')}/") for path in self.replaced):
            self.out.change(volume.location, volume.host_path, "not mounted because Talos provides its own file")
            return
        if volume.host_path in _SYSTEM_CAS:
            why = "not mounted because Talos has its own CA bundle; add private CAs with a TrustedRootsConfig"
            self.out.change(volume.location, volume.host_path, why)
            return
        message = f"is mounted as {volume.name} but does not exist on Talos"
        name = f"{self.running.section}.extraVolumes.{volume.name}"
        self.out.reject(volume.location, volume.host_path, message, _MOUNT_HINT, name)

    def _convert_variable(self, variable: Variable) -> None:
        section, name = self.running.section, f"{self.running.section}.extraEnvs.{variable.name}"
        if variable.value is None:
            hint = "set a literal value, or waive this to drop the variable"
            self.out.reject(
                variable.location, variable.name, "uses valueFrom, which Talos does not support", hint, name
            )
        elif section == "etcd":
            hint = "remove it, or waive this to drop the variable"
            message = "is an environment variable, which cannot be set for etcd on Talos"
            self.out.reject(variable.location, variable.name, message, hint, name)
        elif not is_public_text(variable.name, variable.value):
            self.out.reject_secret(variable.location, variable.name, name)
        else:
            path = ("cluster", section, "env", variable.name)
            self.out.copy(variable.location, variable.name, CONTROL_PLANES, path, variable.value)


def convert_argument(section: str, arguments: tuple[Argument, ...], out: ConversionBuilder, *notes: str) -> None:
    """Copy a flag to ``extraArgs``. A repeated flag becomes a list or a comma-separated value."""
    first, values = arguments[0], [argument.value for argument in arguments]
    value: str | list[str] = ",".join(values)
    if holds_secret(first.name, values):
        out.reject_secret(first.location, f"--{first.name}", f"{section}.{first.name}")
        return
    if len(values) > 1 and first.name not in _COMMA_SEPARATED:
        value = values
        if not accepts_argument_lists(release_of(out.stack["versions"]["talos"])):
            message = f"are multiple values for --{first.name}, but this Talos version accepts only one"
            hint = "choose Talos v1.13.6 or newer with --talos, or waive this to keep only the first value"
            out.reject(first.location, ", ".join(values), message, hint, f"{section}.{first.name}")
            value = values[0]
    path = ("cluster", section, "extraArgs", first.name)
    out.copy(first.location, value, CONTROL_PLANES, path, value, *notes, remark=_EDITED if first.is_manual_edit else "")


def reject_conflicting_subnet(argument: Argument, field: str, out: ConversionBuilder) -> None:
    """Reject a subnet flag that differs from the ClusterConfiguration, which would split the cluster's network."""
    message = f"is the value of --{argument.name}, but {field} has a different subnet"
    out.reject(argument.location, argument.value, message, "set both to the subnet that the cluster uses")

"""Write the lab's copy of the project: the real program, and stack files with generated secrets.

The user's stack file is never modified. Every encrypted value in it, and every secret that a platform or a patch
needs, is replaced with a random value encrypted with the lab's own passphrase.

``python -m talos_stacks.simulator.lab.project STACK`` refreshes the copy after a change, and adds new machines.
"""

import hashlib
import json
import re
import secrets
import sys
import uuid
from collections.abc import Iterator, Mapping, Set
from copy import deepcopy
from pathlib import Path
from typing import Any

from talos_stacks.core.files import replace_file
from talos_stacks.core.trees import value_at
from talos_stacks.engine.locks import hold
from talos_stacks.machineconfig.sources import NO_PATCHES, Sources
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project import PROJECT
from talos_stacks.simulator import control
from talos_stacks.simulator.cloud.objectstorage import scaleway_keys
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.lab import exec as plugins
from talos_stacks.simulator.lab.declared import DeclaredStack, read_current, require_isolation
from talos_stacks.simulator.lab.overrides import Passphrase, fit_checks, guests_of, hosted_stacks, redirect_bmcs
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.stack import LabStack, StackError, strings_in
from talos_stacks.simulator.tools.kubernetes import find_programs, version_in
from talos_stacks.topology import stackfile
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.stackfile.layers import has_extends
from talos_stacks.topology.stackfile.syntax import is_encrypted, short_key
lazy from talos_stacks.simulator.lab.secret_formats import formatted_secrets

_SECRET_FORMATS = {
    "proxmoxApiToken": "lab@pve!talos={uuid}",
    "scalewayClusterAccessKey": "SCW{key}",
    "scalewayClusterSecretKey": "{uuid}",
    "gitopsKey": "{value}",
    "argocdRedis": "{value}",
}
"""Templates for the secrets of the platforms and the built-in patches."""
_SECRET_CALL = re.compile(r"""\bsecret\(\s*(?:name\s*=\s*)?["']([A-Za-z][A-Za-z0-9_-]*)["']\s*\)""")
_NOT_GENERATED = tuple(
    f"{PROJECT}:{name}" for name in ("snapshotIdentity", "machineSecrets", "recoveredSecrets", "bootstrapToken")
)
"""Secrets that cannot be generated here. The copy has them only if they were set inside the lab."""
ENCRYPTION_KEYS = ("secretsprovider", "encryptedkey", "encryptionsalt")


def write(stack: LabStack, run: Run, root: Path) -> None:
    project = _load(root / "Pulumi.yaml")
    project["main"] = str((root / str(project.get("main") or ".")).resolve())
    runtime = project.get("runtime")
    options = runtime.get("options", {}) if isinstance(runtime, dict) else {}
    if "virtualenv" in options:
        options["virtualenv"] = str(root / options["virtualenv"])
    project["plugins"] = plugins.plugin_declarations(run)
    _dump(project, run.project / "Pulumi.yaml")
    for layer in hosted_stacks(run, stack):
        _copy(layer, run, root)


def _copy(stack: LabStack, run: Run, root: Path) -> None:
    """Write a copy of a stack file with generated secrets."""
    target = run.project / stack.path.name
    previous = _load(target) if target.exists() else {}
    passphrase = Passphrase(run.passphrase.read_text(encoding="utf-8"), previous.get("encryptionsalt"))
    required = required_secrets(stack, root) | (scaleway_keys(run) if stack.object_storage else {})
    copy = _load(stack.path)
    _forget_changed_secrets(previous.get("config") or {}, copy, target.with_suffix(".secrets.json"))
    lab = LabSecrets(passphrase, previous.get("config") or {}, required)
    for key in ENCRYPTION_KEYS:
        copy.pop(key, None)
    config = copy.setdefault("config", {})
    _inline_shared_settings(config, stack)
    for key in _NOT_GENERATED:
        config.pop(key, None)
    lab.replace_in(config)
    config |= {key: value for key in _NOT_GENERATED if (value := (previous.get("config") or {}).get(key))}
    replace_secrets_import(config)
    drop_machine_imports(config, _server_ids(stack, run))
    import_kubeadm(config, run, passphrase)
    redirect_proxmox(config, str(run.settings().get("proxmox") or ""))
    redirect_bmcs(stack, config, run, passphrase)
    set_etcd_source(config, str(run.settings().get("snapshot") or ""))
    fit_checks(config.get(f"{PROJECT}:cluster"), run.settings())
    for name, pattern in required.items():
        config.setdefault(f"{PROJECT}:{name}", lab.secret((f"{PROJECT}:{name}",), pattern))
    copy["encryptionsalt"] = passphrase.state
    _, *shared = stackfile.settings_files(stack.name, stack.path.parent.absolute())
    Path(f"{target}{plugins.SHARED_LIST_SUFFIX}").write_text("".join(f"{path}\n" for path in shared), encoding="utf-8")
    _dump(copy, target)


def _forget_changed_secrets(generated: dict[str, Any], source: Mapping[str, Any], record: Path) -> None:
    """Remove the generated values of the secrets that changed in the stack file, so that they change in the lab too.

    ``record`` keeps the digests of the encrypted values. Those of another key or passphrase cannot be compared.
    """
    encryption = _digest([source.get(key) for key in ENCRYPTION_KEYS])
    current = {key: _digest(value) for key, value in (source.get("config") or {}).items() if is_encrypted(value)}
    before = json.loads(record.read_text(encoding="utf-8")).get(encryption, {}) if record.exists() else {}
    for key, value in current.items():
        if before.get(key, value) != value and key not in _NOT_GENERATED:
            generated.pop(key, None)
    replace_file(record, json.dumps({encryption: current}), sync=False)


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, default=str).encode()).hexdigest()


def _inline_shared_settings(config: dict[str, Any], stack: LabStack) -> None:
    """Put the merged cluster under its usual key, where the lab replaces the real hosts and imports."""
    for key in [key for key in config if short_key(key) == "cluster"]:
        if key == stackfile.CLUSTER and not has_extends(config[key]):
            continue
        del config[key]
        cluster = stackfile.read(stack.name, stack.path.parent).config["cluster"]
        config[stackfile.CLUSTER] = deepcopy(cluster)


def replace_secrets_import(config: dict[str, Any]) -> None:
    """Generate machine secrets instead of importing a real cluster's, unless LAB_IMPORT=yes."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    source = cluster.get("secrets") if isinstance(cluster, dict) else None
    if isinstance(source, dict) and "importFrom" in source and not is_enabled("LAB_IMPORT"):
        del source["importFrom"]
        source["generate"] = True
        cluster["imported"] = True  # importFrom implied it


def drop_machine_imports(config: dict[str, Any], own_ids: Set[str] = frozenset()) -> None:
    """Create the machines and volumes that the stack would import, since the lab does not have them.

    The imports stay with LAB_IMPORT=yes, or if they name one of the lab's ``own_ids``, as after a lost state.
    """
    importing = list(_importing_parts(config.get(f"{PROJECT}:cluster")))
    ids = {_without_zone(text) for part in importing for text in strings_in(part["adopt"])}
    if is_enabled("LAB_IMPORT") or ids & own_ids:
        return
    for part in importing:
        part.pop("adopt", None)


def _importing_parts(cluster: Any) -> Iterator[dict[str, Any]]:
    """Yield the nodes and volumes that have ``adopt``."""
    nodes = cluster.get("nodes") if isinstance(cluster, dict) else None
    for node in nodes if isinstance(nodes, list) else ():
        if isinstance(node, dict):
            volumes = node.get("volumes")
            for part in (node, node.get("ephemeral"), *(volumes.values() if isinstance(volumes, dict) else ())):
                if isinstance(part, dict) and "adopt" in part:
                    yield part


def _server_ids(stack: LabStack, run: Run) -> set[str]:
    inventory = Store(stack.platform, ("things",), run.folder / f"{stack.platform}.json").read()["things"]
    return {_without_zone(resource_id) for resource_id, entry in inventory.items() if entry["kind"] == "server"}


def _without_zone(resource_id: str) -> str:
    return resource_id.rpartition("/")[2]


def import_kubeadm(config: dict[str, Any], run: Run, passphrase: Passphrase) -> None:
    """Import the secrets of the lab's kubeadm cluster, if there is one. The real cluster's would not work there."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    folder = run.folder / "kubeadm"
    if isinstance(cluster, dict) and folder.exists():
        cluster["secrets"] = {**(cluster.get("secrets") or {}), "importFrom": str(folder / "pki")}
        cluster["secrets"].pop("generate", None)
        token = (folder / "token").read_text(encoding="utf-8").strip()
        config[f"{PROJECT}:bootstrapToken"] = {"secure": passphrase.encrypt(token)}
        _waive_version_check(cluster, version_in(Path(run.settings()["kubernetes"])))


def _waive_version_check(cluster: dict[str, Any], running: str) -> None:
    """Waive the preflight's version check if the lab runs another Kubernetes minor version than the stack."""
    kubeadm, requested = cluster.get("kubeadm"), str((cluster.get("versions") or {}).get("kubernetes"))
    if isinstance(kubeadm, dict) and requested.rpartition(".")[0] != running.rpartition(".")[0]:
        waiver = {"check": "kubernetes-version", "object": running, "reason": "the lab runs this version on all nodes"}
        kubeadm["waivers"] = [*(kubeadm.get("waivers") or ()), waiver]


def redirect_proxmox(config: dict[str, Any], endpoint: str) -> None:
    """Use the lab's own Proxmox VE endpoint, if it has one. Without an isolated network, the real one is in reach."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    platform = cluster.get("platform") if isinstance(cluster, dict) else None
    if endpoint and isinstance(platform, dict) and str(platform.get("endpoint")).startswith("https://"):
        platform["endpoint"] = endpoint


def set_etcd_source(config: dict[str, Any], snapshot: str) -> None:
    """Restore etcd from ``snapshot``, or from the stack's own snapshot with LAB_RECOVER=yes. Else start empty."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    if isinstance(cluster, dict) and snapshot:
        cluster["bootstrap"] = {"recoverFrom": snapshot}
    elif isinstance(cluster, dict) and "bootstrap" in cluster and not is_enabled("LAB_RECOVER"):
        del cluster["bootstrap"]


class LabSecrets:
    """Generates values for secrets. A value stays the same until the stack file changes it."""

    def __init__(self, passphrase: Passphrase, previous: Mapping[str, Any], patterns: Mapping[str, str]) -> None:
        """Reuse the encrypted values in ``previous``, the last copy's config. ``patterns`` has templates by name."""
        self.passphrase = passphrase
        self._patterns = {f"{PROJECT}:{name}": pattern for name, pattern in patterns.items()}
        self._previous = previous

    def replace_in(self, container: Any, path: tuple[str | int, ...] = ()) -> None:
        """Replace every encrypted value in a mapping or list, recursively."""
        entries = enumerate(container) if isinstance(container, list) else container.items()
        for key, value in list(entries):
            if is_encrypted(value):
                container[key] = self.secret((*path, key), self._patterns.get(str(key), "{value}"))
            elif isinstance(value, dict | list):
                self.replace_in(value, (*path, key))

    def secret(self, path: tuple[str | int, ...], pattern: str) -> dict[str, str]:
        """Return the encrypted lab value for the secret at ``path``."""
        try:
            value = value_at(self._previous, path)
        except KeyError, IndexError, TypeError:
            value = None
        if isinstance(value, dict) and isinstance(value.get("secure"), str) and self._fits(value["secure"], pattern):
            return {"secure": value["secure"]}
        fields = {
            "value": f"lab-{secrets.token_hex(16)}",
            "uuid": uuid.uuid4(),
            "key": secrets.token_hex(9)[1:].upper(),
        }
        return {"secure": self.passphrase.encrypt(pattern.format(**fields))}

    def _fits(self, encrypted: str, pattern: str) -> bool:
        """Random text no longer fits once a patch needs a format. A value that was set inside the lab always stays."""
        if pattern in ("{value}", *_SECRET_FORMATS.values()):  # decrypting takes half a second
            return True
        return not re.fullmatch("lab-[0-9a-f]{32}", self.passphrase.decrypt(encrypted))


def required_secrets(stack: LabStack, root: Path) -> dict[str, str]:
    """Return the secrets that the platform, patches and charts need, with the template for each value."""
    platform_secrets = PLATFORMS[stack.platform].secrets if stack.platform in PLATFORMS else ()
    names = {name: _SECRET_FORMATS.get(name, "{value}") for name in platform_secrets}
    names |= dict.fromkeys((*stack.passphrases, *stack.topology.rollout.hooks.secrets.values()), "{value}")
    cluster, given = stack.cluster, NO_PATCHES
    if isinstance(stack, DeclaredStack):
        cluster, given = cluster or stack.declaration.cluster or {}, stack.declaration.patches
    if not cluster:
        return names
    traits = stack.topology.platform.traits
    of_vip = {traits.vip.secret: "{value}"} if stack.vips and traits.vip and traits.vip.secret else {}
    for text in (
        *Sources(root / "patches", given).template_texts(),
        *strings_in(cluster),
    ):  # chart values use secret() too
        for name in _SECRET_CALL.findall(text):
            names.setdefault(name, _SECRET_FORMATS.get(name, "{value}"))
    if names.keys() - {*platform_secrets, *stack.passphrases, *_SECRET_FORMATS}:
        for name, value in formatted_secrets(cluster, root / "patches", given=given, stack=stack.name).items():
            names[name] = _SECRET_FORMATS.get(name) or value.replace("{", "{{").replace("}", "}}")
    return of_vip | names


def add_machines(stack: LabStack, run: Run) -> list[str]:
    """Create the machines that are new in the stack file, and return their names."""
    # Match by address, because a renamed node is still the same machine.
    machines = control.list_machines(at=run.socket)
    addresses = {machine["address"] for machine in machines}
    # A machine that may be configured stays where it is, until the program moves it.
    in_use = {it["name"] for it in machines if it["role"] or (it["stage"] == "off" and it.get("installed", True))}
    wanted = [entry for cluster in (stack, *guests_of(run, stack)) for entry in cluster.hardware()]
    new = [entry for entry in wanted if entry["address"] not in addresses and entry["name"] not in in_use]
    for hardware in new:
        control.delete_machine(hardware["name"], at=run.socket)  # an unused one at the node's previous address
        control.create_machine(hardware, at=run.socket)
    return [str(hardware["name"]) for hardware in new]


def _load(path: Path) -> dict[str, Any]:
    """Read the values that Pulumi would read: it has the same YAML library as Talos."""
    try:
        document = next(iter(load(path.read_text(encoding="utf-8-sig"))), None)
    except ConfigError as error:
        raise StackError(f"{path} is not YAML: {error}") from error
    return document if isinstance(document, dict) else {}


def _dump(value: Any, path: Path) -> None:
    replace_file(path, dump([value]), sync=False)


def main(arguments: list[str]) -> int:
    """Update a running lab from its stack file."""
    run = Run(arguments[0])
    try:
        settings = run.settings()
        stack = read_current(run)
        require_isolation(run, stack)
        if settings["kubernetes"] and not find_programs(stack.kubernetes):
            # The isolated network has no access to downloads.
            raise LabError(
                f"Kubernetes {stack.kubernetes} is not built yet; run `talos-stacks rehearse --stack {run.stack}`"
            )
        with hold(run.folder / "project.lock"):  # a command may start two Pulumi processes at once
            write(stack, run, stack.path.parent)
            add_machines(stack, run)
    except (LabError, StackError, control.ControlError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""The project as the lab's engine sees it: the real program, and a copy of the stack file with lab secrets.

The stack file in the checkout is never written. Every value that is encrypted there, and every secret that a platform
or a patch asks for, gets a value made up for this run and encrypted with the run's own passphrase.

``python -m talos_stacks.simulator.project STACK`` writes the copy again after the stack file changed, and adds its new machines.
"""

import fcntl
import re
import secrets
import sys
import uuid
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from talos_stacks.project import DATA, PROJECT
from talos_stacks.simulator import control, plugins
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.objectstorage import keys
from talos_stacks.simulator.passphrase import Passphrase
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import chosen
from talos_stacks.simulator.stackfile import StackError, StackFile, read
from talos_stacks.simulator.tools.kubernetes import built, version_in

PLATFORM_SECRETS = {
    "openstack": {"openstackSecret": "{value}"},
    "proxmox": {"proxmoxApiToken": "lab@pve!talos={uuid}"},
}
"""Secrets that a platform needs, with the pattern of their values."""
FORMS = {"scalewayClusterAccessKey": "SCW{key}", "scalewayClusterSecretKey": "{uuid}"}
"""Secrets that patches ask for whose values have a form, with its pattern."""
ASKED = re.compile(r"""\bsecret\(\s*(?:name\s*=\s*)?["']([A-Za-z][A-Za-z0-9_-]*)["']\s*\)""")
ITS_OWN = tuple(f"{PROJECT}:{name}" for name in ("snapshotIdentity", "machineSecrets", "bootstrapToken"))
"""Secrets of a form that no value made up here has, so a lab has none but what is set in it."""
ENCRYPTION_KEYS = ("secretsprovider", "encryptedkey", "encryptionsalt")


def write(stack: StackFile, run: Run, root: Path = DATA) -> None:
    """Write Pulumi.yaml and the stack file into the run's project folder, and that of its foundation."""
    project = _load(root / "Pulumi.yaml")
    project["main"] = str((root / str(project.get("main") or ".")).resolve())
    runtime = project.get("runtime")
    options = runtime.get("options", {}) if isinstance(runtime, dict) else {}
    if "virtualenv" in options:
        options["virtualenv"] = str(root / options["virtualenv"])
    project["plugins"] = plugins.declared(run)
    _dump(project, run.project / "Pulumi.yaml")
    for each in stack.layers:
        _copy(each, run, root)


def _copy(stack: StackFile, run: Run, root: Path) -> None:
    """Write a stack file with values that are made up for its secrets."""
    target = run.project / stack.path.name
    earlier = _load(target) if target.exists() else {}
    passphrase = Passphrase(run.passphrase.read_text(), earlier.get("encryptionsalt"))
    wanted = asked(stack, root) | (keys(run) if stack.object_storage else {})
    lab = LabSecrets(passphrase, earlier.get("config") or {}, wanted)
    copy = _load(stack.path)
    for key in ENCRYPTION_KEYS:
        copy.pop(key, None)
    config = copy.setdefault("config", {})
    for key in ITS_OWN:
        config.pop(key, None)
    lab.replace_in(config)
    config |= {key: made for key in ITS_OWN if (made := (earlier.get("config") or {}).get(key))}
    make_up_machine_secrets(config)
    make_machines(config)
    import_kubeadm(config, run, passphrase)
    start_etcd(config, str(run.settings().get("snapshot") or ""))
    for name, pattern in wanted.items():
        config.setdefault(f"{PROJECT}:{name}", lab.secret((f"{PROJECT}:{name}",), pattern))
    copy["encryptionsalt"] = passphrase.state
    _dump(copy, target)


def make_up_machine_secrets(config: dict[str, Any]) -> None:
    """Let the lab's cluster generate its secrets where the stack imports those of a real one, unless LAB_IMPORT=yes."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    asked_for = cluster.get("secrets") if isinstance(cluster, dict) else None
    if isinstance(asked_for, dict) and "importFrom" in asked_for and not chosen("LAB_IMPORT"):
        del asked_for["importFrom"]
        asked_for["generate"] = True


def make_machines(config: dict[str, Any]) -> None:
    """Let the lab make the machines and volumes that the stack adopts, as it has none, unless LAB_IMPORT=yes."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    nodes = cluster.get("nodes") if isinstance(cluster, dict) and not chosen("LAB_IMPORT") else None
    for node in nodes if isinstance(nodes, list) else ():
        if isinstance(node, dict):
            volumes = node.get("volumes")
            for part in (node, node.get("ephemeral"), *(volumes.values() if isinstance(volumes, dict) else ())):
                if isinstance(part, dict):
                    part.pop("adopt", None)


def import_kubeadm(config: dict[str, Any], run: Run, passphrase: Passphrase) -> None:
    """Import the secrets of the lab's kubeadm cluster where it has one: those of the real one open nothing in there."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    folder = run.folder / "kubeadm"
    if isinstance(cluster, dict) and folder.exists():
        cluster["secrets"] = {**(cluster.get("secrets") or {}), "importFrom": str(folder / "pki")}
        cluster["secrets"].pop("generate", None)
        token = (folder / "token").read_text().strip()
        config[f"{PROJECT}:bootstrapToken"] = {"secure": passphrase.encrypt(token)}
        _waive_its_version(cluster, version_in(Path(run.settings()["kubernetes"])))


def _waive_its_version(cluster: dict[str, Any], runs: str) -> None:
    """Let the preflight pass, and say why, where the lab has not the minor version of the stack."""
    old, wanted = cluster.get("kubeadm"), str((cluster.get("versions") or {}).get("kubernetes"))
    if isinstance(old, dict) and wanted.rpartition(".")[0] != runs.rpartition(".")[0]:
        waiver = {"check": "kubernetes-version", "object": runs, "reason": "the lab runs it on both kinds of machines"}
        old["waivers"] = [*(old.get("waivers") or ()), waiver]


def start_etcd(config: dict[str, Any], snapshot: str) -> None:
    """Let the lab's etcd start from a snapshot that is rehearsed, from the stack's with LAB_RECOVER=yes, or empty."""
    cluster: Any = config.get(f"{PROJECT}:cluster")
    if isinstance(cluster, dict) and snapshot:
        cluster["bootstrap"] = {"recoverFrom": snapshot}
    elif isinstance(cluster, dict) and "bootstrap" in cluster and not chosen("LAB_RECOVER"):
        del cluster["bootstrap"]


class LabSecrets:
    """Values made up for secrets; a value given once stays the same for the whole run."""

    def __init__(self, passphrase: Passphrase, earlier: Mapping[str, Any], patterns: Mapping[str, str]) -> None:
        """Take over the encrypted values of ``earlier``, the configuration as written before; ``patterns`` by key."""
        self.passphrase = passphrase
        self._patterns = {f"{PROJECT}:{name}": pattern for name, pattern in patterns.items()}
        self._earlier = earlier

    def replace_in(self, container: Any, path: tuple[str | int, ...] = ()) -> None:
        """Put a lab value in the place of everything encrypted in ``container``, a mapping or a list."""
        entries = enumerate(container) if isinstance(container, list) else container.items()
        for key, value in list(entries):
            if isinstance(value, dict) and set(value) == {"secure"} and isinstance(value["secure"], str):
                container[key] = self.secret((*path, key), self._patterns.get(str(key), "{value}"))
            elif isinstance(value, dict | list):
                self.replace_in(value, (*path, key))

    def secret(self, path: tuple[str | int, ...], pattern: str) -> dict[str, str]:
        """Return the encrypted lab value for the secret at ``path``."""
        found: Any = self._earlier
        for step in path:
            try:
                found = found[step]
            except (KeyError, IndexError, TypeError):
                found = None
                break
        if isinstance(found, dict) and isinstance(found.get("secure"), str):
            return {"secure": found["secure"]}
        made = {"value": f"lab-{secrets.token_hex(16)}", "uuid": uuid.uuid4(), "key": secrets.token_hex(9)[1:].upper()}
        return {"secure": self.passphrase.encrypt(pattern.format(**made))}


def asked(stack: StackFile, root: Path) -> dict[str, str]:
    """Return the secrets that the platform, patches and charts ask for by name, with the patterns of their values."""
    names = {**PLATFORM_SECRETS.get(stack.platform, {}), **dict.fromkeys(stack.passphrases, "{value}")}
    if not stack.cluster:
        return names
    for template in (*sorted((root / "patches").rglob("*.j2")), stack.path):  # there are charts in the stack file
        for name in ASKED.findall(template.read_text()):
            names.setdefault(name, FORMS.get(name, "{value}"))
    return names


def add_machines(stack: StackFile, run: Run) -> list[str]:
    """Power on the machines that the stack file lists and the world does not have yet; return their names."""
    # By address: a node under another name is still the machine that stands there.
    there = {machine["address"] for machine in control.machines(at=run.socket)}
    new = [hardware for hardware in stack.hardware() if hardware["address"] not in there]
    for hardware in new:
        control.create_machine(hardware, at=run.socket)
    return [str(hardware["name"]) for hardware in new]


def _yaml() -> YAML:
    """Return a reader and writer that keeps quotes: the engine may read an unquoted off as false."""
    yaml = YAML(typ="rt")
    yaml.preserve_quotes = True
    yaml.width = 1 << 30
    return yaml


def _load(path: Path) -> dict[str, Any]:
    try:
        found = _yaml().load(path.read_text())
    except YAMLError as error:
        raise StackError(f"{path} is not YAML: {error}") from error
    return found if isinstance(found, dict) else {}


def _dump(value: Any, path: Path) -> None:
    unfinished = path.with_suffix(".new")
    with unfinished.open("w") as file:
        _yaml().dump(value, file)
    unfinished.replace(path)


def main(arguments: list[str]) -> int:
    """Bring the run of a stack up to date with its stack file."""
    run = Run(arguments[0])
    try:
        settings = run.settings()
        stack = read(run.stack, Path(settings["root"]))
        if settings["kubernetes"] and not built(stack.kubernetes):
            # Nothing can be fetched in here.
            raise LabError(f"Kubernetes {stack.kubernetes} is not built yet: `make rehearse STACK={run.stack}` does it")
        with (run.folder / "project.lock").open("w") as lock:  # a command may start two engines at once
            fcntl.flock(lock, fcntl.LOCK_EX)
            write(stack, run, stack.path.parent)
            add_machines(stack, run)
    except (LabError, StackError, control.ControlError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

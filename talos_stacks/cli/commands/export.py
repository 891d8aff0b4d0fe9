"""`talos-stacks export`: write the files needed to manage a cluster with talosctl alone."""

import argparse
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.cli.commands.render import patch_files
from talos_stacks.cli.configs.rendered_configs import PreparedStack, prepare
from talos_stacks.cli.configs.secrets_file import SECRETS_FILE, format_secrets
from talos_stacks.cli.deployed import state
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack
from talos_stacks.cli.output.terminal import print_progress, print_result
from talos_stacks.cli.project.write_files import write_all
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import plural
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.topology.port_forwards import talosctl_endpoints

README = "README.md"
_ABOUT = """Write the machine secrets, each node's machine config and patches, a talosconfig, and a README with
the talosctl commands to manage the cluster without talos-stacks. The files contain every secret of the
cluster, and only you can read them.

Nothing is changed, and the stack keeps working. Manage a cluster with only one tool at a time."""
_SECRETS_HELP = f"""
The Secrets of the manifests are in Kubernetes, but in no machine config. To change or recreate them:

```console
kubectl apply --server-side --field-manager talos --filename {SECRETS_FILE}
```
"""
_EPILOG = """examples:
  talos-stacks export --stack prod --out prod-files"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "export", run, summary="export a cluster for management with talosctl", about=_ABOUT, epilog=_EPILOG
    )
    add_stack_option(parser, SINGLE_STACK)
    parser.add_argument("--out", type=Path, metavar="DIR", required=True, help="the directory to write to")
    parser.add_argument("--force", action="store_true", help="overwrite existing files that differ")


def run(options: argparse.Namespace) -> int:
    """Read the state, and write all of the files or none."""
    stack = selected_stack(options)
    stack_state = state.read(stack)
    prepared = prepare(stack, stack_state)
    files = dict(_files(prepared, stack_state))
    write_all(files, options.out, force=options.force, private=files)
    print_result(
        f"wrote {plural(len(files), 'file')} to {options.out}; {options.out / README} explains how to use them"
    )
    if lenient := [node.name for node in prepared.plan.topology.nodes if not prepared.works_with_talosctl(node)]:
        print_progress(
            f"some patches of {', '.join(lenient)} delete keys that do not exist; remove those, or talosctl fails"
        )
    print_progress("the files contain every secret of the cluster; keep them encrypted, or delete them")
    return 0


def _files(prepared: PreparedStack, stack_state: DeployedState) -> Iterator[tuple[str, str]]:
    topology, ca = prepared.plan.topology, stack_state.bundle.os
    yield README, _readme(prepared)
    yield "secrets.yaml", write_secrets_yaml(stack_state.bundle)
    addresses = talosctl_endpoints(topology, permanent=True), list(map(str, topology.talosconfig_nodes))
    yield "talosconfig", talosconfig(topology.name, ca.crt, client_certificate(ca), *addresses)
    if secrets := prepared.kubernetes_secrets():
        yield SECRETS_FILE, format_secrets(secrets)
    for node in topology.nodes:
        yield f"machines/{node.name}.yaml", prepared.final(node)
        for name, patch in patch_files(prepared.patches(node)):
            yield f"patches/{node.name}/{name}", patch.text


def _readme(prepared: PreparedStack) -> str:
    """Return a README with the day-2 commands, filled in for this cluster."""
    topology = prepared.plan.topology
    node, versions = topology.controlplanes[0], topology.versions
    apply_commands = "\n".join(
        f"talosctl apply-config --nodes {target.address} --file machines/{target.name}.yaml"
        for target in topology.nodes
    )
    return f"""# {topology.name}

Written by `talos-stacks export --stack {prepared.stack}`. With these files, you can manage the cluster with talosctl
{versions.talos.contract} or newer. From then on, run neither `talos-stacks up` nor `destroy`, which would
destroy the cluster. `talos-stacks pulumi stack rm --force` removes the stack and leaves the nodes alone.

```console
export TALOSCONFIG=$PWD/talosconfig
talosctl --nodes {node.address} health
talosctl --nodes {node.address} kubeconfig
```

To change a machine config, edit its file and apply it. Update control planes one at a time.

```console
{apply_commands}
```

To upgrade, first upgrade Talos, one node and one minor version at a time. Then upgrade Kubernetes.

```console
talosctl upgrade --nodes {node.address} --image {NodeFacts(topology, node).installer}
talosctl upgrade-k8s --nodes {node.address} --to {str(versions.kubernetes).removeprefix("v")}
```

To take an etcd snapshot, and to generate the config for a new node from the secrets and patches:

```console
talosctl --nodes {node.address} etcd snapshot etcd.db
talosctl gen config {topology.name} {topology.endpoint.url} --with-secrets secrets.yaml \\
  --talos-version {versions.contract} --kubernetes-version {str(versions.kubernetes).removeprefix("v")} \\
  --output-types controlplane --output new.yaml \\
  $(printf -- '--config-patch @%s ' patches/{node.name}/*)
```
{_SECRETS_HELP if prepared.plan.secret_manifests else ""}"""

"""`talos-stacks export`: everything with which talosctl alone manages a cluster."""

import argparse
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.cli import state
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.render import patch_files
from talos_stacks.cli.rendered_configs import Prepared, prepare
from talos_stacks.cli.state import State
from talos_stacks.cli.terminal import say, tell
from talos_stacks.cli.write_files import put
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery import client_certificate, talosconfig
from talos_stacks.machinery.secrets import write_secrets_yaml

README = "README.md"
_ABOUT = """Writes the machine secrets, the configuration of every machine, the patches that they are made of, a
talosconfig, and a README with the commands that manage the cluster without this program. All of it is secret, and only
you can read it. Nothing is changed: the stack still works, and a cluster has one manager at a time."""
_EPILOG = """examples:
  talos-stacks export --stack prod --out prod-files"""


def add(parsers: Parsers) -> None:
    """Add the command."""
    parser = command(
        parsers, "export", run, summary="write what talosctl needs to manage a cluster", about=_ABOUT, epilog=_EPILOG
    )
    stack_option(parser, "PULUMI_STACK, else lab")
    parser.add_argument("--out", type=Path, metavar="DIR", required=True, help="the folder to write to")
    parser.add_argument("--force", action="store_true", help="replace files that are there and differ")


def run(options: argparse.Namespace) -> int:
    """Read the state, and write all of it or nothing."""
    stack = one(options)
    known = state.read(stack)
    prepared = prepare(stack, known)
    files = dict(_files(prepared, known))
    put(files, options.out, force=options.force, private=files)
    say(f"wrote {len(files)} files to {options.out}; {options.out / README} says what to do with them")
    if loose := [node.name for node in prepared.plan.topology.nodes if not prepared.is_strict(node)]:
        tell(f"some patches of {', '.join(loose)} delete what is not there: take that out, as talosctl refuses it")
    tell("they hold every secret of the cluster: keep them encrypted, or delete them")
    return 0


def _files(prepared: Prepared, known: State) -> Iterator[tuple[str, str]]:
    topology, authority = prepared.plan.topology, known.bundle.os
    yield README, _readme(prepared)
    yield ".gitignore", "*\n"
    yield "secrets.yaml", write_secrets_yaml(known.bundle)
    addresses = [list(map(str, each)) for each in (topology.talosconfig_endpoints, topology.talosconfig_nodes)]
    yield "talosconfig", talosconfig(topology.name, authority.crt, client_certificate(authority), *addresses)
    for node in topology.nodes:
        yield f"machines/{node.name}.yaml", prepared.final(node)
        for name, patch in patch_files(prepared.patches(node)):
            yield f"patches/{node.name}/{name}", patch.text


def _readme(prepared: Prepared) -> str:
    """Return the commands of a cluster's life, with its own names in them."""
    topology = prepared.plan.topology
    node, versions = topology.controlplanes[0], topology.versions
    apply = "\n".join(
        f"talosctl apply-config --nodes {each.address} --file machines/{each.name}.yaml" for each in topology.nodes
    )
    return f"""# {topology.name}

Written by `talos-stacks export --stack {prepared.stack}`. With these files talosctl {versions.talos.contract}
or newer manages the cluster, and nobody runs `pulumi up` any more. `pulumi destroy` would end the cluster:
`pulumi stack rm --force` forgets the stack, and leaves the machines alone.

```console
export TALOSCONFIG=$PWD/talosconfig
talosctl --nodes {node.address} health
talosctl --nodes {node.address} kubeconfig
```

A change: edit the file of a machine, then apply it, control planes one after the other.

```console
{apply}
```

Another Talos, one machine after the other, each minor version in turn, and another Kubernetes after it:

```console
talosctl upgrade --nodes {node.address} --image {NodeFacts(topology, node).installer}
talosctl upgrade-k8s --nodes {node.address} --to {str(versions.kubernetes).removeprefix("v")}
```

A snapshot of etcd, and a new machine from the secrets and patches:

```console
talosctl --nodes {node.address} etcd snapshot etcd.db
talosctl gen config {topology.name} {topology.endpoint.url} --with-secrets secrets.yaml \\
  --talos-version {versions.contract} --kubernetes-version {str(versions.kubernetes).removeprefix("v")} \\
  --output-types controlplane --output new.yaml \\
  $(printf -- '--config-patch @%s ' patches/{node.name}/*)
```
"""

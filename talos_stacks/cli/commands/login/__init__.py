"""`talos-stacks login`: get Talos API credentials with the user's own Kubernetes identity."""

import argparse
from pathlib import Path

from talos_stacks.cli.commands.login.credentials import Kubectl, default_path, fetch_credentials, merge_context
from talos_stacks.cli.options import Parsers, add_command, add_output_option
from talos_stacks.cli.output.terminal import print_json, print_result
from talos_stacks.topology.talos_access import MANUAL, ROLES_HELP, TALOS_ROLES

_ABOUT = f"""Get a Talos role that the stack key talosAccess gives to one of your groups. This needs kubectl and
your own kubeconfig, but neither the project nor the Pulumi state. kubectl signs you in as usual.

The credentials are saved in your talosconfig as the context sso@CLUSTER, which becomes the current
one. Other contexts stay as they are. The credentials expire after one to six hours; then log in
again. See {MANUAL}."""
_EPILOG = f"""{ROLES_HELP}

examples:
  talos-stacks login
  talos-stacks login --context oidc@prod --role os:reader
  talos-stacks login --kubeconfig prod.yaml --talosconfig prod-talos.yaml"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "login", run, about=_ABOUT, epilog=_EPILOG, with_project=False)
    parser.add_argument(
        "--role", choices=TALOS_ROLES, help="the Talos role (default: the first of these that you may have)"
    )
    parser.add_argument(
        "--kubeconfig", type=Path, metavar="FILE", help="the kubeconfig (default: $KUBECONFIG, or ~/.kube/config)"
    )
    parser.add_argument("--context", metavar="NAME", help="the kubeconfig context (default: the current one)")
    parser.add_argument(
        "--talosconfig",
        type=Path,
        metavar="FILE",
        help="the talosconfig to create or update (default: $TALOSCONFIG, or ~/.talos/config)",
    )
    add_output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Read the Secret of one role, and merge it into the talosconfig."""
    issued = fetch_credentials(Kubectl(options.kubeconfig, options.context), options.role)
    path, context = options.talosconfig or default_path(), f"sso@{issued.cluster}"
    merge_context(path, context, {"endpoints": issued.endpoints, "nodes": issued.nodes, **issued.identity})
    if options.output == "json":
        print_json(
            {
                "cluster": issued.cluster,
                "role": issued.role,
                "until": f"{issued.expires_at:%Y-%m-%dT%H:%M:%SZ}",
                "context": context,
                "talosconfig": str(path),
                "endpoints": issued.endpoints,
                "nodes": issued.nodes,
            }
        )
    else:
        until = f"{issued.expires_at:%Y-%m-%d %H:%M} UTC"
        print_result(f"{issued.role} of {issued.cluster} until {until}, as context {context} in {path}")
    return 0

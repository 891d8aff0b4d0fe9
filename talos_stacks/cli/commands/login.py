"""`talos-stacks login`: get Talos API credentials with the user's own Kubernetes identity."""

lazy from pathlib import Path

import click

from talos_stacks.cli.decorators import PATH, command, output_option
from talos_stacks.topology.talos_access import MANUAL, ROLES_HELP, TALOS_ROLES
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.core.console.terminal import print_json, print_result
lazy from talos_stacks.engine.login import Kubectl, default_path, fetch_credentials, merge_context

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


@command("login", help=_ABOUT, epilog=_EPILOG, with_project=False)
@click.option(
    "--role", type=click.Choice(TALOS_ROLES), help="the Talos role (default: the first of these that you may have)"
)
@click.option(
    "--kubeconfig", type=PATH, metavar="FILE", help="the kubeconfig (default: $KUBECONFIG, or ~/.kube/config)"
)
@click.option("--context", "kube_context", metavar="NAME", help="the kubeconfig context (default: the current one)")
@click.option(
    "--talosconfig",
    type=PATH,
    metavar="FILE",
    help="the talosconfig to create or update (default: $TALOSCONFIG, or ~/.talos/config)",
)
@output_option()
def run(options: Options, role: str | None, kubeconfig: Path | None, kube_context: str | None) -> int:
    issued = fetch_credentials(Kubectl(kubeconfig, kube_context), role)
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

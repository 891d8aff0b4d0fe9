"""`talos-stacks kubeadm finish`: list and remove what is left of kubeadm once all nodes run Talos."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from talos_stacks.cli.commands.kubeadm.cleanup import MigrationProgress, clean_up, find_key_copies, inspect_migration
from talos_stacks.cli.commands.preview.changes import run_preview
from talos_stacks.cli.commands.rotate_ca import rotate
from talos_stacks.cli.decorators import PATH, SINGLE_STACK, command, output_option, stack_option
from talos_stacks.cli.options import Options, load_context
from talos_stacks.core.console.terminal import colorize, print_json, print_progress, print_result, stdout_to_stderr
from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster.context import ClusterContext, run_async
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.lifecycle.updates.differences import Aspect, Requirements
from talos_stacks.migration.kubeadm.leftovers import ADMINISTRATORS
from talos_stacks.state.properties import TOKEN
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

_EXIT_FINDINGS = 2
_ABOUT = """With --yes, delete kubeadm's unused objects and replace its bootstrap token, once all nodes run Talos.
Without --yes, nothing is changed: the command lists the remaining steps in order, each with its fix.

With --yes, the command:
  1. replaces kubeadm's bootstrap token in one `pulumi up`, which starts only if the stack has no other
     changes. Kubelets restart, and so do the static pods of one control plane node at a time. Other pods
     keep running. Commit the new secrets.rotations.token.
  2. deletes kubeadm's objects that nothing uses any more. It keeps those that are in use, and those
     that someone may still need for access.
  3. rewrites all Secrets, if encryption at rest has been enabled.
After an interruption, run the same command again. If step 1 was interrupted, run `up` first.

It also searches the project and each DIR for copies of kubeadm's keys, and prints only their paths."""
_EPILOG = """examples:
  talos-stacks kubeadm finish --stack prod
  talos-stacks kubeadm finish ~/kubeadm-pki --stack prod
  talos-stacks kubeadm finish --stack prod --yes

exit codes:
  0  only optional steps are left
  1  error; nothing was changed, unless stderr lists changes
  2  required steps are left"""


@dataclass(frozen=True)
class RemainingStep:
    """Something left over from kubeadm, and its fix. ``may_stay`` means that the fix is optional."""

    problem: str
    hint: str
    may_stay: bool = False


@command("finish", short_help="list and remove what is left of kubeadm", help=_ABOUT, epilog=_EPILOG, resumes=True)
@click.argument(
    "folders", type=PATH, nargs=-1, metavar="[DIR]...", help="another directory to search for copies of kubeadm's keys"
)
@stack_option(SINGLE_STACK)
@click.option("--yes", is_flag=True, help="replace the token, delete unused objects and encrypt Secrets")
@output_option()
def run(options: Options, folders: Sequence[Path]) -> int:
    """Inspect the cluster. With --yes, clean up and inspect it again."""
    context, progress = _inspect(options)
    if options.yes:
        if progress.blockers:
            raise CliError("\n".join(["the migration is not complete, so nothing was deleted", *progress.blockers]))
        if progress.leftovers.needs_token and not context.topology.kubeadm:
            _replace_token(options, context.stack)
            context, progress = _inspect(options)
        for line in run_async(lambda: clean_up(context, progress)):
            print_progress(line)
        progress = run_async(lambda: inspect_migration(context))
    steps = [*_cluster_steps(context, progress), *_credential_steps(context, progress, folders)]
    _print_steps(options, context.stack.name, steps)
    return _EXIT_FINDINGS if any(not step.may_stay for step in steps) else 0


def _inspect(options: Options) -> tuple[ClusterContext, MigrationProgress]:
    context = load_context(options, Requirements(control_planes=Aspect.ALL, cluster_name=True))
    return context, run_async(lambda: inspect_migration(context))


def _replace_token(options: Options, stack: StackFile) -> None:
    """Rotate the token in an update that does nothing else, because nobody has reviewed any other change."""
    digest = run_preview(stack)
    if digest.steps or digest.errors:
        raise CliError(
            f"nothing was done: {stack.path.name} has pending changes, and the bootstrap token must be replaced in an"
            f" update of its own; run `talos-stacks up --stack {stack.name}`, then this command again"
        )
    with stdout_to_stderr():
        code = rotate(options, TOKEN)
        sys.stdout.flush()
    if code:
        raise CliError("the bootstrap token was not replaced, so nothing was deleted; resume the rotation first")


def _cluster_steps(context: ClusterContext, progress: MigrationProgress) -> Iterator[RemainingStep]:
    """Yield the remaining steps in the stack file and in the cluster."""
    stack, topology = context.stack, context.topology
    yield from (
        RemainingStep(blocker, "continue the migration: docs/how-to/migrate-from-kubeadm.md#5-migrate-in-steps")
        for blocker in progress.blockers
    )
    if topology.kubeadm and not progress.blockers:
        problem = f"{stack.path.name} has `kubeadm` and `replaces`"
        yield RemainingStep(
            problem, f"remove them, then run `talos-stacks up --stack {stack.name}`, which changes no node"
        )
    finish = f"`talos-stacks kubeadm finish --stack {stack.name} --yes`"
    if progress.leftovers.needs_token:
        problem = "new nodes still join with kubeadm's bootstrap token"
        if not progress.leftovers.has_token:
            problem = "no new node can join: the bootstrap token in the machine configs is not in Kubernetes"
        yield RemainingStep(problem, f"{finish} replaces it on all nodes")
    if removable := list(progress.leftovers.removable):
        yield RemainingStep(f"only kubeadm needs {', '.join(map(str, removable))}", f"{finish} deletes these")
    if progress.leftovers.has_kube_proxy and not topology.network.kube_proxy:
        problem = "kubeadm's kube-proxy keeps its version when Kubernetes is upgraded"
        hint = "update its image yourself, or see docs/reference/kubeadm-migration.md#after-the-migration"
        yield RemainingStep(problem, hint, may_stay=True)
    if progress.has_unencrypted_secrets:
        yield RemainingStep("Secrets created before encryption at rest are not encrypted", f"{finish} rewrites them")
    if progress.key is None:
        problem = "some control planes encrypt Secrets, and others do not"
        yield RemainingStep(
            problem, f"`talos-stacks up --stack {stack.name}` resumes the rollout; do not remove the key again"
        )
    elif not progress.key:
        hint = "see docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest to enable it"
        yield RemainingStep("Secrets are not encrypted at rest", hint, may_stay=True)


def _credential_steps(
    context: ClusterContext, progress: MigrationProgress, folders: Sequence[Path]
) -> Iterator[RemainingStep]:
    """Yield the credentials outside the cluster that still give access to it."""
    assert context.state  # noqa: S101 - `finish` always reads the state
    stack, imported = context.stack, context.stack.folder / (context.topology.secrets.import_from or "")
    if imported.is_file():
        yield RemainingStep(f"{imported} has the machine secrets in plaintext", "delete it; they are in the state")
    for name in sorted({MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY} & context.state.config.keys()):
        yield RemainingStep(
            f"{name} is still in the stack's config",
            f"run `talos-stacks pulumi config rm {name} --stack {stack.name}`; it is in the state",
        )
    for path, problem in find_key_copies([stack.folder, imported, *folders], context.state.bundle):
        yield RemainingStep(f"{path} is {problem}", "delete it, or move it to a secret store")
    if progress.leftovers.has_kubeadm_ca:
        hint = f"`talos-stacks rotate-ca kubernetes --stack {stack.name}` revokes them all"
        if progress.leftovers.is_admin_conf_valid:
            hint += f"; `kubectl delete clusterrolebinding {ADMINISTRATORS}` revokes only admin.conf"
        problem = (
            "copies of admin.conf and other certificates from kubeadm give access to the cluster until they expire"
        )
        yield RemainingStep(problem, hint, may_stay=True)


def _print_steps(options: Options, stack: str, steps: Sequence[RemainingStep]) -> None:
    if options.output == "json":
        print_json([_to_json(step) for step in steps])
        return
    for number, step in enumerate(steps, 1):
        print_result(f"{number}. {step.problem}{colorize(' (optional)', 'dim') if step.may_stay else ''}; {step.hint}")
    if all(step.may_stay for step in steps):
        print_result(
            f"{colorize('nothing else is left of kubeadm', 'green')};"
            f" `talos-stacks preview --stack {stack}` should show no changes"
        )


def _to_json(step: RemainingStep) -> dict[str, Any]:
    return {"message": step.problem, "hint": step.hint, "optional": step.may_stay}

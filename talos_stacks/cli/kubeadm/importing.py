"""`talos-stacks kubeadm import`: the PKI of a running cluster becomes the machine secrets of a stack."""

import argparse
import getpass
import sys
import tarfile
from pathlib import Path, PurePosixPath

from talos_stacks.cli import backend
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import say, tell, warn
from talos_stacks.machinery import Bundle, ConfigError, read_secrets_yaml
from talos_stacks.machinery.authority import described
from talos_stacks.machinery.importing import RefusedSecrets
from talos_stacks.machinery.secrets import KEY_ALONE, write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import CAS, CREATE_TOKEN, FILES, import_pki
from talos_stacks.migration.secrets_source import STORED, pki_files

_ABOUT = f"""Checks the CAs and keys of a kubeadm cluster and makes the machine secrets of a stack from them, once. They
become a secret of the stack, {STORED}: encrypted in the stack file, as everything that
`pulumi config set --secret` sets. The first `pulumi up` takes them into the state; after it, the secret may go.

DIR is a copy of a control plane's /etc/kubernetes/pki, of which these files are read:
{", ".join(FILES)}.
With - they come from a tar on standard input, and touch no disk here.

The token is a bootstrap token of the cluster. It comes from a file or standard input, because arguments stay in the
shell's history."""
_EPILOG = f"""examples:
  talos-stacks kubeadm import pki --token token.txt --stack prod
  ssh cp-01 sudo tar c -C /etc/kubernetes pki | talos-stacks kubeadm import - --stack prod --token \\
    <(ssh cp-01 sudo {CREATE_TOKEN})"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "import", run, summary="take over the CAs and keys", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", metavar="DIR", help="the PKI directory, or - for a tar on standard input")
    parser.add_argument("--token", metavar="FILE", required=True, help="the file with a bootstrap token, or -")
    stack_option(parser, "PULUMI_STACK, else lab")


def run(options: argparse.Namespace) -> int:
    """Check what is there and keep it, unless the stack has it."""
    stack = one(options)
    if options.folder == options.token == "-":
        raise CliError("standard input can be the files or the token, not both: write the token into a file")
    files = _archived() if options.folder == "-" else _files(Path(options.folder))
    try:
        imported = import_pki(files, _token(options.token))
    except RefusedSecrets as error:
        faults = (f"{each.message}; {each.cure}" for each in error.findings)
        raise CliError("\n".join(["this PKI cannot be imported; nothing was changed", *faults])) from None
    for each in imported.warnings:
        warn(f"{each.message}; {each.cure}")
    _keep(stack, imported.bundle)
    for attribute, name in CAS.items():
        say(f"{name}.crt: {described(getattr(imported.bundle, attribute).crt)}")
    tell(f"{stack.path.name} must say, below the cluster:\n  secrets: {{ importFrom: {STORED} }}")
    return 0


def _files(folder: Path) -> dict[str, str]:
    if not folder.is_dir():
        raise CliError(f"{folder} is no folder: name a copy of a control plane's /etc/kubernetes/pki")
    return pki_files(folder)


def _archived() -> dict[str, str]:
    """The files of a PKI in a tar, wherever in it they are."""
    found: dict[str, str] = {}
    try:
        with tarfile.open(fileobj=sys.stdin.buffer, mode="r|*") as archive:
            for member in archive:
                *folders, name = PurePosixPath(member.name).parts or ("",)
                name = f"etcd/{name}" if folders[-1:] == ["etcd"] else name
                file = archive.extractfile(member) if name in FILES and member.isfile() else None
                if file is None:
                    continue
                if name in found:
                    raise CliError(f"the archive has {name} in two places: pack one control plane's pki alone")
                found[name] = file.read().decode(errors="surrogateescape")
    except tarfile.TarError:
        raise CliError("standard input is no whole tar archive") from None
    return found


def _token(source: str) -> str:
    if source == "-":
        return getpass.getpass("bootstrap token: ") if sys.stdin.isatty() else sys.stdin.read()
    if not Path(source).exists():  # it may be the token itself, so it is not shown
        message = (
            "--token names a file, and there is none of that name; if it was the token itself, it is in the shell's"
        )
        raise CliError(f"{message} history now: delete it with `kubeadm token delete` and make another")
    return Path(source).read_text(errors="replace")


def _keep(stack: StackFile, bundle: Bundle) -> None:
    """Make the secret of the stack; one that is there stays, because machines may have what was made up for it."""
    stored = backend.config(stack).get(STORED)
    if stored is None:
        backend.set_secret(stack, STORED, write_secrets_yaml(bundle))
        tell(f"{STORED} is a secret of the stack {stack.name} now; keep {stack.path.name} under version control")
    elif not _has(stored, bundle):
        raise CliError(
            f"the stack {stack.name} has other {STORED} already; nothing was changed. If no machine was made with them:"
            f" `pulumi config rm {STORED} --stack {stack.name}`, and again"
        )


def _has(stored: str, bundle: Bundle) -> bool:
    """Whether secrets that are kept are of this cluster, with this token."""
    try:
        kept = read_secrets_yaml(stored)
    except ConfigError:
        return False
    return all(getattr(kept, each) == getattr(bundle, each) for each in (*CAS, KEY_ALONE, "bootstrap_token"))

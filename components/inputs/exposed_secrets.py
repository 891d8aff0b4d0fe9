"""Stop an update that would give the readers of the repository a secret, unless that is deployed already."""

from base64 import b64encode
from collections.abc import Iterable, Sequence

import pulumi

from talos_stacks.exposed_secrets import keys_in_git, plaintext_secrets
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.pulumi_cli.passphrase import empty_passphrase
from talos_stacks.pulumi_state import Resource
from talos_stacks.topology import Topology
from talos_stacks.topology.stackfile.values import short_key
from talos_stacks.utilities.trees import walk

from .plan import read_stack_file, validation_error
from .project_folder import project_folder


def check_exposed_secrets(
    config: pulumi.Config,
    names: Iterable[str],
    resources: Sequence[Resource],
    *,
    is_deployed: bool,
    topology: Topology | None = None,
) -> None:
    """Raise ``pulumi.RunError`` for an empty passphrase, a private key in Git, or one of ``names`` in plaintext."""
    stack, project = pulumi.get_stack(), project_folder()
    stored = file.config if (file := read_stack_file()) else {}
    found = [
        (finding, is_deployed and _is_in_state(str(stored[name]), resources))
        for name, finding in plaintext_secrets(stack, stored, map(short_key, map(config.full_key, names))).items()
    ]
    found += ((finding, is_deployed) for finding in empty_passphrase(stack, project))
    if topology:
        found += ((finding, is_deployed) for finding in keys_in_git(project, topology.secrets.import_from))
        found = [(finding, is_known) for finding, is_known in found if not is_waived(topology, finding)]
    if errors := [finding for finding, is_known in found if not is_known]:
        raise validation_error(errors)
    for finding, _ in found:
        pulumi.log.warn(str(finding))


def _is_in_state(value: str, resources: Sequence[Resource]) -> bool:
    """A value of several lines is indented in a machine config, and one in a Kubernetes Secret is encoded."""
    spellings = max(value.split(), key=len, default=""), b64encode(value.encode()).decode()
    texts = (text for _, text in walk(list(resources)) if isinstance(text, str))
    return any(spelling in text for text in texts for spelling in spellings)

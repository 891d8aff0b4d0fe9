"""The commands, with what the help needs to list them without importing them."""

COMMAND_GROUPS = {
    "Deploy": {
        "new": "create a project or add a stack",
        "check": "validate stack files, patches and machine configs",
        "rehearse": "try a change on simulated machines",
        "preview": "summarize what the next `up` will do",
        "up": "create or update a stack",
        "status": "show node, etcd and Kubernetes health",
        "recover": "unlock, restore or rebuild the state",
        "lab": "control the simulated machines of a rehearsal",
    },
    "Inspect": {
        "doctor": "check tools, backend and connectivity",
        "discover": "read the hardware of booted machines into the stack file",
        "render": "write rendered patches and machine configs",
        "explain": "show where a machine config value comes from",
        "diff": "compare running and rendered machine configs",
        "draw": "draw a stack's topology",
        "cost": "estimate a stack's monthly cost",
    },
    "Operate": {
        "kubeconfig": "add the cluster to your kubeconfig",
        "access": "issue a short-lived talosconfig with one role",
        "login": "get a talosconfig through single sign-on",
        "etcd": "inspect, back up, defragment and restore etcd",
        "reboot": "drain and reboot nodes, in rollout order",
        "reset": "remove a node from the cluster and reset it",
        "replace": "replace a node's machine",
        "wipe": "wipe data disks on a running node",
        "raise-contract": "move a stack to the next contract",
        "rotate-ca": "rotate the Talos or Kubernetes CA",
        "rotate-token": "rotate the bootstrap token",
        "destroy": "destroy a cluster or a foundation",
    },
    "Migrate": {
        "import": "create a stack from an existing Talos cluster",
        "export": "export a cluster for management with talosctl",
        "kubeadm": "migrate a kubeadm cluster to Talos",
    },
    "Project": {
        "update": "update a project to the installed release",
        "manifests": "render a stack's Helm charts",
        "pulumi": "run Pulumi, for example to log in or to set a secret",
        "schema": "print the JSON schema of stack files",
        "completion": "print a shell completion script",
    },
    "Pipeline": {
        "take": "overwrite stack files and patches with a pull request's, in CI",
        "comment": "post a comment on a merge request from CI",
        "stacks": "list the stacks in the order of their rollout",
        "approval": "name or fetch the plans to approve on GitHub",
    },
}
"""The commands and their summaries, under their headings in `--help`, which describes only those of the first group.

Each names a module whose `add(parsers)` registers a parser with `run(options) -> int` as a default."""
SUMMARIES = {name: summary for commands in COMMAND_GROUPS.values() for name, summary in commands.items()}
COMMANDS = tuple(SUMMARIES)
GROUP_PAGES = {group: f"cli-{group.lower()}.md" for group in COMMAND_GROUPS}
"""The generated page of the reference that describes each group."""


def manual_section(command: str) -> str:
    """Return the page and the anchor that describe a command, such as ``talos-stacks etcd restore``."""
    words = command.split()
    group = next(group for group, names in COMMAND_GROUPS.items() if words[1] in names)
    return f"docs/reference/{GROUP_PAGES[group]}#{'-'.join(words)}"

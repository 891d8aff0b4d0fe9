"""kubelet, etcd and the control plane: arguments that are Talos's own, and settings that kubelet does not take."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, Path, near, show
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machinery.arguments import own_arguments
from talos_stacks.machinery.checks.names import EFFECTS, key_problem
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.kubelet import SETTINGS, fits

COMPONENTS = {
    "apiServer": "the API server",
    "controllerManager": "the controller manager",
    "scheduler": "the scheduler",
}
"""What runs as pods of the control plane, by its section of `cluster`."""
_PLACES = {
    ("machine", "kubelet"): "kubelet",
    ("cluster", "etcd"): "etcd",
    **{("cluster", section): name for section, name in COMPONENTS.items()},
}
_AUTHORIZATION = "authorization-mode"
_ETCD = ("cluster", "etcd", "extraArgs")
_FROM_TALOS = "Talos itself tells each member what the others are"
_AGAINST_MEMBERS = {
    "force-new-cluster": "every control plane that starts would leave the others and begin a cluster of its own",
    **dict.fromkeys(("initial-cluster", "initial-cluster-state", "discovery", "discovery-srv"), _FROM_TALOS),
    "unsafe-no-fsync": "a member would lose what it has voted for when its power fails",
}
"""Arguments of etcd that cost its data or its majority, and why."""
_HEARTBEAT, _ELECTION = ("heartbeat-interval", 100), ("election-timeout", 1000)
"""Arguments of etcd in milliseconds, with their defaults."""
_SETTINGS = ("machine", "kubelet", "extraConfig")
_TAINTS = ("machine", "kubelet", "extraArgs", "register-with-taints")


def leaves_talos_its_arguments(final: Final) -> Iterator[Finding]:
    """No argument is one that Talos sets itself: with another value, the component that gets it does not start."""
    release = release_of(str(final.topology.talos_of(final.node)))
    for path, component in _PLACES.items():
        given = final.find(*path, "extraArgs") or {}
        for argument in sorted(own_arguments(path[-1], release) & given.keys()):
            message = f"{component} does not start with {argument}, which Talos sets itself"
            yield final.finding(message, "take it out", path=(*path, "extraArgs", argument))


def has_arguments_that_start_it(final: Final) -> Iterator[Finding]:
    """Arguments have no dashes in front, and those for OIDC name issuer and client: nothing starts with any others."""
    for path, component in _PLACES.items():
        given = final.find(*path, "extraArgs") or {}
        for argument in given:
            if argument.startswith("-"):
                message, cure = f"{component} does not start with {argument}", f"write {argument.lstrip('-')}"
                yield final.finding(message, cure, path=(*path, "extraArgs", argument))
        oidc = [argument for argument in given if argument.startswith("oidc-")]
        for wanted in ("oidc-issuer-url", "oidc-client-id") if oidc else ():
            if not given.get(wanted):
                message = f"{component} does not start with {oidc[0]} and without {wanted}"
                cure = "set apiServer.oidc in the stack file, which has both"
                yield final.finding(message, cure, path=(*path, "extraArgs", oidc[0]))


def asks_who_may_do_what(final: Final) -> Iterator[Finding]:
    """No argument lets everybody who reaches the API server or a kubelet do everything."""
    for path in (("cluster", "apiServer"), ("machine", "kubelet")):
        place = (*path, "extraArgs", _AUTHORIZATION)
        given = final.find(*place) or ()
        if "AlwaysAllow" in ",".join([given] if isinstance(given, str) else given).split(","):
            message = f"{_PLACES[path]} lets everybody do everything with {_AUTHORIZATION} AlwaysAllow"
            yield final.finding(message, "take it out", path=place)


def keeps_the_members_of_etcd(final: Final) -> Iterator[Finding]:
    """No argument of etcd costs its data or its majority: who its members are is Talos's to say."""
    given = final.find(*_ETCD) or {}
    for argument, why in _AGAINST_MEMBERS.items():
        if argument in given and _text(given[argument]) != "false":
            yield final.finding(f"{argument} must not be given to etcd: {why}", "take it out", path=(*_ETCD, argument))
    heartbeat, election = (_text(given.get(name, default)) for name, default in (_HEARTBEAT, _ELECTION))
    if heartbeat.isdecimal() and election.isdecimal() and int(election) < 5 * int(heartbeat):
        name = next(name for name, _ in (_ELECTION, _HEARTBEAT) if name in given)
        message = f"etcd does not start with an election-timeout of {election} and a heartbeat-interval of {heartbeat}"
        cure = f"give it an election-timeout of {5 * int(heartbeat)} or more"
        yield final.finding(message, cure, path=(*_ETCD, name))


def _text(given: object) -> str:
    """An argument; of several under one name the last counts."""
    return str(given[-1] if isinstance(given, list) and given else given).lower()


def lets_kubelet_read_its_settings(final: Final) -> Iterator[Finding]:
    """kubelet's settings have names and types that Kubernetes knows: with any other Talos does not start it."""
    for name, value in (final.find(*_SETTINGS) or {}).items():
        wanted, path = SETTINGS.get(name), (*_SETTINGS, name)
        if wanted is None:
            cure = f"correct it{near(str(name), SETTINGS)}"
            yield final.finding(f"kubelet has no setting {name}, and does not start", cure, path=path)
        elif not fits(value, wanted):
            yield final.finding(f"{name} must be {wanted}, or kubelet does not start", "correct it", path=path)


def registers_with_taints_that_there_are(final: Final) -> Iterator[Finding]:
    """The taints that kubelet registers a machine with have keys and effects that Kubernetes takes."""
    given = final.find(*_TAINTS) or ()
    arguments = ",".join([given] if isinstance(given, str) else given)
    taints: list[tuple[Path, str, str]] = []
    for taint in arguments.split(",") if arguments else ():
        key, _, effect = taint.rpartition(":")
        taints.append((_TAINTS, key.partition("=")[0], effect))
    for index, entry in enumerate(final.find(*_SETTINGS, "registerWithTaints") or ()):
        place, said = (*_SETTINGS, "registerWithTaints", index), entry if isinstance(entry, dict) else {"key": entry}
        taints.append((place, str(said.get("key") or ""), str(said.get("effect") or "")))
    for path, key, effect in taints:
        if problem := key_problem(key):
            message = f"kubelet registers no machine with a taint whose key {show(key)} {problem}"
            yield final.finding(message, "correct the key", path=path)
        elif effect not in EFFECTS:
            message = f"kubelet registers no machine with a taint whose effect is {show(effect)}"
            yield final.finding(message, f"write one of {', '.join(EFFECTS)}", path=path)

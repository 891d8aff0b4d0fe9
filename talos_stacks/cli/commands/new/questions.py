"""The prompts of `talos-stacks new`, the cluster that the answers describe, and the answers that cause its errors."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import IPv4Address, IPv4Network, ip_network
from itertools import chain
from typing import Any

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.console.terminal import print_progress, print_question
from talos_stacks.core.errors import CliError
from talos_stacks.findings import Finding, Path
from talos_stacks.machinery.releases.compatibility import DEFAULT_VERSIONS
from talos_stacks.topology.loader import find_invalid_values
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.port_forwards import SPAN

type Answers = Mapping[str, str]
FOUND, FOUND_SUBNETS, FOUND_GATEWAYS = "discovered", "discovered subnets", "discovered gateways"
"""The answers that discovery gives, each with values that spaces separate."""
DISCOVERED_KEYS = ("network.interface", "nodes.installDisk")
"""The questions that discovery makes unnecessary."""
_PORT_FORWARD_MODES = {"during-up": "during-up", "true": True, "false": False}

RUNS_FROM = "runsFrom"
"""The question of where `up` will run, which decides how it reaches the nodes on OpenStack."""


@dataclass(frozen=True)
class Question:
    """A prompt for one stack file key. A key below ``nodes`` applies to every node."""

    key: str
    text: str
    default: Callable[[Answers], str] = lambda _: ""
    """Compute the default from the earlier answers."""
    parse: Callable[[str], Any] = str
    validate: Callable[[str], str] = lambda _: ""
    """Return the error in an answer, if it shows without the other answers."""


def split_words(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _validate_addresses(text: str) -> str:
    for word in split_words(text):
        try:
            IPv4Address(word)
        except ValueError:
            return f"{word} is not an IPv4 address"
    return ""


def _validate_platform(text: str) -> str:
    return "" if text in PLATFORMS else f"unknown platform {text}"


def _validate_number(text: str) -> str:
    return "" if text.isdecimal() else f"{text} is not a whole number"


def _validate_discovered(found: Sequence[str], text: str) -> str:
    unknown = [word for word in split_words(text) if word not in (*found, "none")]
    return f"{unknown[0]} is not one of the discovered machines" if unknown else ""


def _other_machines(answers: Answers) -> str:
    return (
        " ".join(it for it in split_words(answers[FOUND]) if it not in split_words(answers["controlplanes"])) or "none"
    )


def _default_network(answers: Answers) -> str:
    first = next(iter(split_words(answers["controlplanes"])), "")
    try:
        found = (text for text in split_words(answers.get(FOUND_SUBNETS, "")) if IPv4Address(first) in ip_network(text))
        return next(found, str(IPv4Network((IPv4Address(first), 24), strict=False)))
    except ValueError:
        return ""


def _nth_address(number: int) -> Callable[[Answers], str]:
    def default(answers: Answers) -> str:
        try:
            return str(IPv4Network(answers["network.nodes"])[number])
        except ValueError, IndexError:
            return ""

    return default


def _default_gateway(answers: Answers) -> str:
    found = split_words(answers.get(FOUND_GATEWAYS, ""))
    return found[0] if len(found) == 1 else _nth_address(1)(answers)


def _default_port_forwards(answers: Answers) -> str:
    """Open the ports during updates, unless an address lies beyond those that get a gateway port."""
    keys = ("controlplanes", "workers", "apiServer.loadBalancers")
    words = split_words(" ".join(answers.get(key, "") for key in keys))
    try:
        first = int(IPv4Network(answers["network.nodes"]).network_address)
        offsets = [int(IPv4Address(word)) - first for word in words if word != "none"]
    except ValueError:
        return "during-up"
    return "during-up" if max(offsets, default=0) < SPAN else "false"


def _has_port_forwards(answers: Answers) -> bool:
    known = {"network.nodes": _default_network({**_PLACEHOLDERS, **answers}), **answers}
    return (answers.get("platform.talosApi.open") or _default_port_forwards(known)) != "false"


def _validate_port_forwards(text: str) -> str:
    return "" if text in _PORT_FORWARD_MODES else f"{text} is not one of {', '.join(_PORT_FORWARD_MODES)}"


def _default_position(answers: Answers) -> str:
    """Infer where `up` will run from the other answers."""
    if "platform.network.id" in answers:
        return "inside"
    if "platform.externalNetwork" in answers and "platform.gateway.address" not in answers:
        return "routed"
    return "outside"


def _validate_position(text: str) -> str:
    return "" if text in _OPENSTACK_ACCESS else f"{text} is not one of {', '.join(_OPENSTACK_ACCESS)}"


def _parse_networks(text: str) -> list[str]:
    return [word if "/" in word else f"{word}/32" for word in split_words(text)]


def _constant(value: str) -> Callable[[Answers], str]:
    return lambda _: value


_COMMON = (
    Question("name", "the name of the cluster and its stack"),
    Question(
        "controlplanes",
        "the control plane addresses (one, or three for high availability)",
        validate=_validate_addresses,
    ),
    Question(
        "workers",
        "the worker addresses, or none",
        _constant("none"),
        validate=lambda text: "" if text == "none" else _validate_addresses(text),
    ),
    Question("network.nodes", "the subnet of these addresses", _default_network),
)
_GATEWAY = Question("network.gateway", "the subnet's gateway", _default_gateway)
_VIP = Question("network.vip", "a free address in the subnet for the Kubernetes API VIP")
_NAMESERVERS = Question(
    "network.nameservers", "the DNS servers of the nodes", parse=split_words, validate=_validate_addresses
)
"""Only OpenStack prompts for it. The other platforms have a default, which --set can replace."""
_EXTERNAL_NETWORK = Question(
    "platform.externalNetwork", "the ID of the external network (`openstack network list --external`)"
)
_OPERATORS = Question(
    "firewall.talosApi",
    "the public addresses or networks that you and your CI connect from (only they will reach the nodes)",
    parse=_parse_networks,
)
_PRIVATE_OPERATORS = replace(
    _OPERATORS,
    text="the networks that you and your CI connect from (only they will reach the nodes)",
    default=_constant("10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10"),
)
_OPENSTACK_ACCESS = {
    "outside": (
        _EXTERNAL_NETWORK,
        Question(
            "platform.gateway.address",
            "an unattached floating IP that forwards ports to the nodes (`openstack floating ip create NETWORK`)",
            validate=_validate_addresses,
        ),
        _OPERATORS,
    ),
    "inside": (
        Question("platform.network.id", "the ID of that network (`openstack network list`)"),
        Question("platform.network.subnet", "the ID of its subnet that has the nodes' addresses"),
        _PRIVATE_OPERATORS,
    ),
    "routed": (_EXTERNAL_NETWORK, _PRIVATE_OPERATORS),
}
"""The further questions for each answer to ``RUNS_FROM``."""
_BY_PLATFORM = {
    "bare-metal": (
        _GATEWAY,
        _VIP,
        Question("network.interface", "the name of the nodes' network interface in Talos", _constant("eth0")),
        Question("nodes.installDisk", "the install disk of each node, as /dev/disk/by-path/… (it will be erased)"),
    ),
    "proxmox": (
        _GATEWAY,
        _VIP,
        Question("platform.endpoint", "the Proxmox VE API URL, such as https://pve.example.internal:8006"),
        Question("platform.host", "the Proxmox node to create the VMs on", _constant("pve")),
        Question("platform.datastore", "the datastore for the VM disks", _constant("local-lvm")),
        Question("nodes.cores", "the number of cores per VM", _constant("4"), int, _validate_number),
        Question("nodes.memory", "the memory per VM in MiB", _constant("8192"), int, _validate_number),
    ),
    "openstack": (
        _GATEWAY,
        _VIP,
        Question("platform.authUrl", "the Keystone URL, such as https://cloud.example.net:5000/v3"),
        Question("platform.region", "the region", _constant("RegionOne")),
        Question("platform.applicationCredential", "the ID of an application credential"),
        Question("nodes.flavor", "the server flavor", _constant("m1.large")),
        replace(
            _NAMESERVERS, text=f"{_NAMESERVERS.text} (a Neutron router is none)", default=_constant("1.1.1.1 8.8.8.8")
        ),
        Question(
            RUNS_FROM,
            "where `talos-stacks up` will run: outside (the cloud), inside (an existing network of the project) or"
            " routed (with a route or VPN to the new network)",
            _default_position,
            validate=_validate_position,
        ),
    ),
    "scaleway": (
        # Scaleway reserves the first two addresses.
        Question("network.gateway", "a free address in the subnet for the public gateway", _nth_address(2)),
        Question(
            "apiServer.loadBalancers",
            "a free address in the subnet for the Kubernetes API load balancer",
            parse=split_words,
        ),
        Question("platform.project", "the project ID"),
        Question("platform.zone", "the zone", _constant("fr-par-1")),
        Question("platform.gateway.address", "the gateway's public address (`scw vpc-gw ip create`)"),
        Question("platform.gateway.ip", "the ID of that address"),
        Question(
            "platform.talosApi.open",
            "when the gateway forwards ports from the Internet to the nodes: during-up (kubectl's port stays open),"
            " true (always, also for talosctl) or false (you work inside the private network)",
            _default_port_forwards,
            lambda text: _PORT_FORWARD_MODES.get(text, text),
            _validate_port_forwards,
        ),
        Question("nodes.type", "the Instance type", _constant("DEV1-M")),  # within a new account's quota
    ),
}
_PLACEHOLDERS = {"controlplanes": "192.0.2.11", "network.nodes": "192.0.2.0/24"}
"""Used to compute a default that depends on a missing answer."""
_PLATFORM = Question("platform.kind", f"the platform ({', '.join(PLATFORMS)})", validate=_validate_platform)


def questions(answers: Answers) -> tuple[Question, ...]:
    """Return the questions. Most of them depend on the platform."""
    usual: tuple[Question, ...] = (_PLATFORM, *_COMMON, *_BY_PLATFORM.get(answers.get("platform.kind", ""), ()))
    if answers.get("platform.kind") == "openstack":
        return (*usual, *_OPENSTACK_ACCESS.get(answers.get(RUNS_FROM) or _default_position(answers), ()))
    if answers.get(_NAMESERVERS.key):
        usual += (_NAMESERVERS,)
    has_forwards = answers.get("platform.kind") == "scaleway" and _has_port_forwards(answers)
    if has_forwards or _has_public_nodes(answers) or answers.get(_OPERATORS.key):
        usual += (_OPERATORS,)
    if FOUND not in answers:
        return usual
    is_found = partial(_validate_discovered, split_words(answers[FOUND]))
    changes: dict[str, dict[str, Any]] = {
        "controlplanes": {"validate": lambda text: _validate_addresses(text) or is_found(text)},
        "workers": {"validate": is_found, "default": _other_machines},
    }
    return tuple(replace(it, **changes.get(it.key, {})) for it in usual if it.key not in DISCOVERED_KEYS)


def _has_public_nodes(answers: Answers) -> bool:
    words = (word for key in ("controlplanes", "workers") for word in split_words(answers.get(key) or ""))
    return any(IPv4Address(word).is_global for word in words if not _validate_addresses(word))


def all_keys(platform: str = "") -> set[str]:
    """Return the keys that --set takes on a platform, or on any platform if it is not known."""
    further = {"openstack": tuple(chain(*_OPENSTACK_ACCESS.values()))}
    keys = {question.key for question in (_PLATFORM, _NAMESERVERS, _OPERATORS, *_COMMON)}
    for kind in [platform] if platform in _BY_PLATFORM else _BY_PLATFORM:
        keys.update(question.key for question in (*_BY_PLATFORM[kind], *further.get(kind, ())))
    return keys


def answer_errors(answers: Answers) -> Iterator[str]:
    """Yield a line for each invalid answer, and for each question with neither an answer nor a default."""
    for question in questions(answers):
        answer = answers.get(question.key) or ""
        if error := question.validate(answer) if answer else "":
            yield f"--set {question.key}={answer}: {error}; expected {question.text}"
        elif not (answer or _default(question, answers)):
            yield f"--set {question.key}=…: {question.text}"


def prompt(
    answers: Answers,
    skipped: Collection[str],
    discover: Callable[[str], Answers] | None = None,
    check: Callable[[Answers, str], str] = lambda *_: "",
) -> dict[str, str]:
    """Prompt for every key that is not ``skipped``. An empty line keeps a valid previous answer, or the default.

    On bare metal, a subnet in place of the control plane addresses is passed to ``discover``, which gives answers.
    ``check`` gets the answers so far and the key of the latest, and returns its error or "".
    """
    result = dict(answers)
    done: set[str] = set()
    while question := next((question for question in questions(result) if question.key not in done), None):
        done.add(question.key)
        if question.key in skipped:
            continue
        previous = result.get(question.key)
        if previous and (question.validate(previous) or check(result, question.key)):
            del result[question.key]
        default = result.get(question.key) or _default(question, result)
        can_discover = question.key == "controlplanes" and result.get("platform.kind") == "bare-metal"
        if not (discover and can_discover and FOUND not in result):
            answer = read_answer(question, default)
            if error := check({**result, question.key: answer}, question.key):
                print_progress(f"  {error}")
                done.remove(question.key)
            else:
                result[question.key] = answer
        elif "/" not in (answer := read_answer(_offer_discovery(question), default)):
            result[question.key] = answer
        else:
            done.remove(question.key)
            try:
                result |= discover(answer)
            except CliError as error:
                print_progress(f"  {error}")
    return result


def _offer_discovery(question: Question) -> Question:
    print_progress("If the machines have booted Talos, enter their subnet to discover their disks and interfaces.")
    return replace(
        question,
        text=f"{question.text}, or a subnet such as 192.168.1.0/24",
        validate=lambda text: "" if "/" in text else question.validate(text),
    )


def read_answer(question: Question, default: str) -> str:
    text = question.text
    while True:
        print_question(f"{text[0].upper()}{text[1:]}{f' [{default}]' if default else ''}:")
        line = terminal_clock.read_answer()
        if not line:
            raise KeyboardInterrupt
        answer = line.strip() or default
        error = question.validate(answer) if answer else "a value is required"
        if not error:
            return answer
        print_progress(f"  {error}")


def _default(question: Question, answers: Answers) -> str:
    return question.default({**_PLACEHOLDERS, **answers})


def build_cluster(answers: Answers) -> dict[str, Any]:
    """Return the stack file's ``cluster`` value."""
    texts: dict[str, Any] = {}
    for question in questions(answers):
        texts[question.key] = answers.get(question.key) or _default(question, {**answers, **texts})
    values = {question.key: _parse(question, texts[question.key]) for question in questions(answers)}
    cluster: dict[str, Any] = {"name": texts["name"], "versions": dict(DEFAULT_VERSIONS)}
    for key, value in values.items():
        section, _, rest = key.partition(".")
        if rest and section != "nodes":
            _set_nested(cluster, key.split("."), value)
    _add_derived_values(cluster)
    cluster["platform"] = cluster.pop("platform")
    # The default would change with the first worker, and with the last.
    cluster["allowSchedulingOnControlPlanes"] = split_words(texts["workers"]) in ([], ["none"])
    node_values = {key.removeprefix("nodes."): value for key, value in values.items() if key.startswith("nodes.")}
    cluster["nodes"] = [
        {
            "name": f"{texts['name']}-{role}-{number:02}",
            "role": role,
            "address": address,
            **default_vm_id(cluster, address),
            **node_values,
        }
        for role, key in (("controlplane", "controlplanes"), ("worker", "workers"))
        for number, address in enumerate((word for word in split_words(texts[key]) if word != "none"), start=1)
    ]
    return cluster


def default_vm_id(cluster: Mapping[str, Any], address: str) -> dict[str, int]:
    """Return an explicit VM ID if the default, the address's last octet, is below the Proxmox VE minimum."""
    octet = address.rpartition(".")[2]
    is_too_small = cluster["platform"]["kind"] == "proxmox" and octet.isdigit() and int(octet) < 100
    return {"vmId": 1000 + int(octet)} if is_too_small else {}


def _parse(question: Question, text: str) -> Any:
    try:
        return question.parse(text)
    except ValueError:  # the topology validation reports the text at its key
        return text


def _set_nested(values: dict[str, Any], path: list[str], value: Any) -> None:
    *parents, last = path
    for key in parents:
        values = values.setdefault(key, {})
    values[last] = value


def _add_derived_values(cluster: dict[str, Any]) -> None:
    kind = cluster["platform"]["kind"]
    if kind == "scaleway":  # DHCP provides the nameservers
        cluster["platform"]["loadBalancer"] = "LB-S"
        if cluster["platform"]["talosApi"]["open"]:
            cluster["platform"]["kubernetesApi"] = {"open": True}
    elif kind != "openstack":
        cluster["network"].setdefault("nameservers", [cluster["network"]["gateway"]])
    elif "gateway" in cluster["platform"]:
        cluster["platform"]["talosApi"] = {"open": True}
    if "firewall" in cluster:  # An update calls the Kubernetes API too.
        cluster["firewall"]["kubernetesApi"] = list(cluster["firewall"]["talosApi"])
    if kind in ("proxmox", "openstack"):
        cluster["images"] = {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}}


_MAX_ERRORS = 12


def error_lines(findings: Sequence[Finding]) -> list[str]:
    """Return one line per error. An answer that applies to every node is reported once, under its key."""
    lines = list(dict.fromkeys(str(_under_shared_key(finding)) for finding in findings))
    omitted = len(lines) - _MAX_ERRORS
    return [*lines[:_MAX_ERRORS], *([f"and {omitted} more"] if omitted > 0 else [])]


def value_error(answers: Answers, key: str) -> str:
    """Return why the stack file would reject one answer, whatever the other answers are, or else ""."""
    if answers.get("platform.kind") not in PLATFORMS:
        return ""
    for finding in find_invalid_values(build_cluster(answers)):
        if not finding.also and _key_of(finding.location.path, answers) == key:
            return str(_under_shared_key(finding))
    return ""


def unaffected_keys(answers: Answers, findings: Sequence[Finding]) -> frozenset[str]:
    """Return the questions that need not be repeated. There are none if an error belongs to no answer."""
    keys = frozenset(question.key for question in questions(answers))
    affected = [
        keys & {_key_of(path, answers) for path in (finding.location.path, *finding.also)} for finding in findings
    ]
    return keys.difference(*affected) if all(affected) else frozenset()


def _under_shared_key(finding: Finding) -> Finding:
    match finding.location.path:
        case ("nodes", int(), "cores" | "memory" | "flavor" | "type" | "installDisk" as key):
            return replace(finding, location=replace(finding.location, path=("nodes", key)))
        case _:
            return finding


def _key_of(path: Path, answers: Answers) -> str:
    match path:
        case ("nodes", int(index), "address"):
            return f"{build_cluster(answers)['nodes'][index]['role']}s"
        case ("firewall", "kubernetesApi", *_):  # It is a copy of that answer.
            return "firewall.talosApi"
        case _:
            return ".".join(part for part in path if isinstance(part, str))

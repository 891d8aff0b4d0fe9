"""What only a person can say of a new cluster, by its place in the stack file."""

import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any, TypeAlias

from talos_stacks.topology.platforms import PLATFORMS

Answers: TypeAlias = Mapping[str, str]
VERSIONS = {"talos": "v1.13.9", "kubernetes": "v1.36.2", "contract": "v1.13"}
"""What a new cluster starts with."""


@dataclass(frozen=True)
class Question:
    """One question; a place below ``nodes`` is one of every node."""

    place: str
    text: str
    suggestion: Callable[[Answers], str] = lambda _: ""
    """What is taken where nothing else is said."""
    read: Callable[[str], Any] = str
    wrong: Callable[[str], str] = lambda _: ""
    """What is wrong with an answer, where that shows at once."""


def words(text: str) -> list[str]:
    """Read a list, with commas or spaces between."""
    return text.replace(",", " ").split()


def _no_addresses(text: str) -> str:
    for word in words(text):
        try:
            IPv4Address(word)
        except ValueError:
            return f"{word} is no IPv4 address"
    return ""


def _no_platform(text: str) -> str:
    return "" if text in PLATFORMS else f"{text} is none of them"


def _network(answers: Answers) -> str:
    first = next(iter(words(answers["controlplanes"])), "")
    try:
        return str(IPv4Network((IPv4Address(first), 24), strict=False))
    except ValueError:
        return ""


def _host(number: int) -> Callable[[Answers], str]:
    """Suggest an address of the network by its number in it."""

    def suggested(answers: Answers) -> str:
        try:
            return str(IPv4Network(answers["network.nodes"])[number])
        except (ValueError, IndexError):
            return ""

    return suggested


def _always(value: str) -> Callable[[Answers], str]:
    return lambda _: value


_MACHINES = (
    Question("name", "the name of the cluster, and of its stack"),
    Question(
        "controlplanes",
        "the addresses of its control planes: one, or three, so that any of them can be lost",
        wrong=_no_addresses,
    ),
    Question(
        "workers",
        "the addresses of its workers, or none",
        _always("none"),
        wrong=lambda text: "" if text == "none" else _no_addresses(text),
    ),
    Question("network.nodes", "the network of these addresses", _network),
)
_GATEWAY = Question("network.gateway", "the gateway of that network", _host(1))
_VIP = Question("network.vip", "a free address in it, at which the control planes answer for Kubernetes")
_PLATFORMS = {
    "bare-metal": (
        _GATEWAY,
        _VIP,
        Question("network.interface", "the network interface of the machines, as Talos calls it", _always("eth0")),
        Question("nodes.installDisk", "the disk for Talos, as /dev/disk/by-path/… on each machine; it is erased"),
    ),
    "proxmox": (
        _GATEWAY,
        _VIP,
        Question("platform.endpoint", "the URL of Proxmox VE's API, such as https://pve.example.internal:8006"),
        Question("platform.host", "the Proxmox node that the VMs are made on", _always("pve")),
        Question("platform.datastore", "the datastore of their disks", _always("local-lvm")),
        Question("nodes.cores", "the cores of a VM", _always("4"), int),
        Question("nodes.memory", "its memory, in MiB", _always("8192"), int),
    ),
    "openstack": (
        _GATEWAY,
        _VIP,
        Question("platform.authUrl", "the URL of the identity service, such as https://cloud.example.net:5000/v3"),
        Question("platform.region", "the region", _always("RegionOne")),
        Question("platform.applicationCredential", "the id of an application credential"),
        Question("platform.externalNetwork", "the id of the external network (`openstack network list --external`)"),
        Question("nodes.flavor", "the flavor of a server", _always("m1.large")),
    ),
    "scaleway": (
        # Scaleway keeps the first two addresses for itself.
        Question("network.gateway", "a free address in it, for the public gateway", _host(2)),
        Question(
            "apiServer.loadBalancers", "a free address in it, for the load balancer of the Kubernetes API", read=words
        ),
        Question("platform.project", "the id of the project"),
        Question("platform.zone", "the zone", _always("fr-par-1")),
        Question("platform.gateway.address", "the public address of the gateway (`scw vpc-gw ip create`)"),
        Question("platform.gateway.ip", "the id of that address"),
        Question("nodes.type", "the type of an Instance", _always("PRO2-XS")),
    ),
}
_EXAMPLE = {"controlplanes": "192.0.2.11", "network.nodes": "192.0.2.0/24"}
"""For suggestions that follow from an answer that is missing."""
_KIND = Question("platform.kind", f"where the machines are: {', '.join(PLATFORMS)}", wrong=_no_platform)


def questions(answers: Answers) -> tuple[Question, ...]:
    """Return the questions; the platform decides on most of them."""
    return (_KIND, *_MACHINES, *_PLATFORMS.get(answers.get("platform.kind", ""), ()))


def unanswered(answers: Answers) -> Iterator[str]:
    """Yield a line for each question that has no answer and no suggestion, or an answer that is none."""
    for question in questions(answers):
        said = answers.get(question.place) or ""
        if wrong := question.wrong(said) if said else "":
            yield f"--set {question.place}={said}: {wrong}; say {question.text}"
        elif not (said or _suggested(question, answers)):
            yield f"--set {question.place}=…: {question.text}"


def ask(answers: Answers, given: Collection[str]) -> dict[str, str]:
    """Ask on the terminal for all but what is given; an empty line takes what is suggested, or was said before."""
    found = dict(answers)
    asked: set[str] = set()
    while question := next((each for each in questions(found) if each.place not in asked), None):
        asked.add(question.place)
        if question.place in given:
            continue
        before = found.get(question.place) or _suggested(question, found)
        found[question.place] = _line(question, before)
    return found


def _line(question: Question, before: str) -> str:
    text = question.text
    while True:
        sys.stderr.write(f"{text[0].upper()}{text[1:]}{f' [{before}]' if before else ''}: ")
        sys.stderr.flush()
        line = sys.stdin.readline()
        if not line:
            raise KeyboardInterrupt
        said = line.strip() or before
        if wrong := question.wrong(said) if said else "":
            sys.stderr.write(f"  {wrong}\n")
        elif said:
            return said


def _suggested(question: Question, answers: Answers) -> str:
    return question.suggestion({**_EXAMPLE, **answers})


def cluster(answers: Answers) -> dict[str, Any]:
    """Return the value of the key ``cluster``."""
    said: dict[str, Any] = {}
    for question in questions(answers):
        text = answers.get(question.place) or _suggested(question, {**answers, **said})
        said[question.place] = text
    read = {question.place: _read(question, said[question.place]) for question in questions(answers)}
    found: dict[str, Any] = {"name": said["name"], "versions": dict(VERSIONS), "secrets": {"generate": True}}
    for place, value in read.items():
        part, _, rest = place.partition(".")
        if rest and part != "nodes":
            _put(found, place.split("."), value)
    _complete(found)
    found["platform"] = found.pop("platform")
    each = {place.removeprefix("nodes."): value for place, value in read.items() if place.startswith("nodes.")}
    found["nodes"] = [
        {
            "name": f"{said['name']}-{role}-{number:02}",
            "role": role,
            "address": address,
            **_vm_id(found, address),
            **each,
        }
        for role, key in (("controlplane", "controlplanes"), ("worker", "workers"))
        for number, address in enumerate((word for word in words(said[key]) if word != "none"), start=1)
    ]
    return found


def _vm_id(found: Mapping[str, Any], address: str) -> dict[str, int]:
    """Return the id of a VM where the end of its address, which is it otherwise, is too small for Proxmox VE."""
    end = address.rpartition(".")[2]
    small = found["platform"]["kind"] == "proxmox" and end.isdigit() and int(end) < 100
    return {"vmId": 1000 + int(end)} if small else {}


def _read(question: Question, text: str) -> Any:
    try:
        return question.read(text)
    except ValueError:  # it is said of the text, at its place
        return text


def _put(values: dict[str, Any], path: list[str], value: Any) -> None:
    *above, last = path
    for key in above:
        values = values.setdefault(key, {})
    values[last] = value


def _complete(found: dict[str, Any]) -> None:
    """Add what follows from the answers."""
    kind = found["platform"]["kind"]
    if kind == "scaleway":  # its DHCP server names the nameservers
        found["endpoint"] = f"https://{next(iter(found['apiServer']['loadBalancers']), '')}:6443"
        found["platform"]["loadBalancer"] = "LB-S"
    else:
        found["network"]["nameservers"] = [found["network"]["gateway"]]
    if kind in ("proxmox", "openstack"):
        found["images"] = {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}}

"""Check the lists in which the first matching entry wins, and the API server's audit policy and anonymous access."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from talos_stacks.findings import Finding, Path, did_you_mean
from talos_stacks.machineconfig.addresses import parse_network
from talos_stacks.machineconfig.checks.interfaces import routes_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import NetworkRule, RuleSet, Span
from talos_stacks.machineconfig.link_settings import DEFAULT_METRIC, link_settings
from talos_stacks.machinery.encryption import ENCRYPTION_KIND
from talos_stacks.machinery.go_formats import matches_glob
from talos_stacks.machinery.releases.talos_features import has_alias_patterns
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.machinery.values import get

SELECTORS = ("users", "userGroups", "verbs", "namespaces", "resources", "nonResourceURLs")
"""The keys that narrow which requests a rule matches. One that is absent or empty matches all."""
_Item = tuple[str, Path, Any]
"""The document, path and value of an entry."""
_RESOURCES = ("config", "resources", "*", "resources", "*")
_IMAGE_RULES = "ImageVerificationConfig"
_MOVE = "move it before that rule"
_ROUTING_SELECTORS = ("iifName", "oifName", "fwMark", "fwMask")
_AUTHENTICATION = "KubeAuthenticationConfig"
_POLICY = ("cluster", "apiServer", "auditPolicy")
_OMISSIONS = ("omitStages", "omitManagedFields")
_POLICY_KEYS = (
    ((), ("apiVersion", "kind", "metadata", "rules", *_OMISSIONS)),
    (("rules", "*"), ("level", *SELECTORS, *_OMISSIONS)),
    (("rules", "*", "resources", "*"), ("group", "resources", "resourceNames")),
)
"""The keys of each map in an audit policy, which Talos decodes strictly."""


def _is_catch_all(rule: Any) -> bool:
    return isinstance(rule, dict) and not any(map(rule.get, SELECTORS))


def covers(earlier: Any, later: Any) -> bool:
    if not (isinstance(earlier, dict) and isinstance(later, dict)):
        return False
    return all(
        not earlier.get(key) or (_items(later, key) and all(_has(earlier, key, item) for item in _items(later, key)))
        for key in SELECTORS
    )


def _items(values: Any, key: str) -> list[Any]:
    items = get(values, key)
    return items if isinstance(items, list) else []


def _has(rule: Any, key: str, item: Any) -> bool:
    if key == "resources":
        names = _items(item, "resources") or ["*"]
        return all(any(_has_resource(group, item, str(name)) for group in _items(rule, key)) for name in names)
    if key == "nonResourceURLs":
        return any(
            url == item or (url[-1:] == "*" and str(item).startswith(url[:-1])) for url in map(str, _items(rule, key))
        )
    return item in _items(rule, key)


def _has_resource(earlier: Any, later: Any, name: str) -> bool:
    """Return whether an entry of ``resources`` matches one resource of another entry."""
    if (get(earlier, "group") or "") != (get(later, "group") or ""):
        return False
    objects, wanted = _items(earlier, "resourceNames"), _items(later, "resourceNames")
    if objects and not (wanted and all(item in objects for item in wanted)):
        return False
    resource, _, subresource = name.partition("/")
    patterns = ("*", name, f"{resource}/*", *((f"*/{subresource}",) if subresource else ()))
    return any(pattern in patterns for pattern in _items(earlier, "resources") or ["*"])


def check_unreachable_rules(final: FinalConfig) -> Iterator[Finding]:
    """Warn about an entry that an earlier one hides, in a list where the first match wins.

    The lists are audit rules, encryption resources and providers, image verification rules, link aliases, routing
    rules, routes, firewall rules, the kubelet's subnets and KubeSpan's endpoint filters.
    """
    for check in (
        _audit_rules,
        _encryption,
        _image_rules,
        _aliases,
        _routing_rules,
        _routes,
        _firewall,
        _kubelet_subnets,
        _endpoint_filters,
    ):
        yield from check(final)


def check_fatal_first_matches(final: FinalConfig) -> Iterator[Finding]:
    """Reject a first match that stops a component: a denied system image, or a masked resource to encrypt."""
    resources = list(final.all_at(*_RESOURCES, kinds=(ENCRYPTION_KIND,)))
    for (title, path, name), (_, earlier, wildcard) in _hidden(resources, _masks_resource):
        source = final.source_of(earlier, title)
        message = f"the API server will not start: {wildcard} in {source} comes first and masks {name}"
        finding = final.finding(message, "move it before the wildcard", title=title, path=path, value=str(name))
        yield replace(finding, is_fatal=True)
    rules = list(final.all_at("rules", "*", kinds=(_IMAGE_RULES,)))
    denied: dict[tuple[str, Path], str] = {}
    for image in _system_images(final) if rules else ():
        first = next((item for item in rules if matches_glob(item[2].get("image", ""), image)), None)
        if first and first[2].get("deny"):
            denied.setdefault(first[:2], image)
    for (title, path), image in denied.items():
        message = f"this is the first rule that matches {image}, so the node cannot pull that image"
        yield final.finding(message, "put a rule that allows it before this one", title=title, path=path)


def _hidden(items: Sequence[_Item], hides: Callable[[Any, Any], object]) -> Iterator[tuple[_Item, _Item]]:
    """Yield each entry that an earlier one hides, with the first such entry."""
    for index, item in enumerate(items):
        if earlier := next((other for other in items[:index] if hides(other[2], item[2])), None):
            yield item, earlier


def _audit_rules(final: FinalConfig) -> Iterator[Finding]:
    matches = final.all_at("cluster", "apiServer", "auditPolicy", "rules", "*")
    for (title, path, rule), (_, first, earlier) in _hidden([*matches] if final.node.is_controlplane else (), covers):
        rule_number = f"rule {int(first[-1]) + 1}"
        if _is_catch_all(earlier):
            message = f"this audit rule never matches, because {rule_number} before it matches everything"
            yield final.finding(message, _MOVE, title=title, path=path)
            return
        if rule.get("level") != earlier.get("level"):
            message = f"this audit rule never matches, because {rule_number} before it matches all of its requests"
            yield final.finding(message, _MOVE, title=title, path=path)


def _masks_resource(earlier: object, later: object) -> bool:
    """Return whether a wildcard such as ``*.*`` or ``*.apps`` covers another resource."""
    group = str(later).partition(".")[2]
    return earlier != later and earlier in ("*.*", f"*.{group}")


def _encryption(final: FinalConfig) -> Iterator[Finding]:
    resources = list(final.all_at(*_RESOURCES, kinds=(ENCRYPTION_KIND,)))
    for (title, path, name), (_, earlier, _) in _hidden(resources, lambda first, second: first == second):
        message = (
            f"these keys for {name} are never used, because the keys in {final.source_of(earlier, title)} come first"
        )
        yield final.finding(message, "remove them", title=title, path=path, value=str(name))
    if final.topology.api_server.encryption in ("none", "reads", "custom") or final.topology.kubeadm:
        return
    for title, path, providers in final.all_at("config", "resources", "*", "providers", kinds=(ENCRYPTION_KIND,)):
        if isinstance(providers, list) and len(providers) > 1 and get(providers[0], "identity") is not None:
            message = "identity is the first provider, so new data is written in plaintext and the keys only decrypt"
            yield final.finding(message, "move it to the end", title=title, path=(*path, 0))


def _image_rules(final: FinalConfig) -> Iterator[Finding]:
    def hides(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> bool:
        return matches_glob(earlier.get("image", ""), later.get("image", ""))  # only a * can match a *

    rules = list(final.all_at("rules", "*", kinds=(_IMAGE_RULES,)))
    for (title, path, rule), (_, first, earlier) in _hidden(rules, hides):
        if rule | {"image": ""} != earlier | {"image": ""}:
            other = f"{earlier.get('image')} in {final.source_of(first, title)}"
            message = f"the rule for {rule.get('image')} never applies, because the rule for {other} matches first"
            yield final.finding(message, _MOVE, title=title, path=path)


def _system_images(final: FinalConfig) -> Iterator[str]:
    sections = ("apiServer", "controllerManager", "scheduler", "etcd") if final.node.is_controlplane else ()
    images = [final.find("machine", "kubelet", "image"), *(final.find("cluster", name, "image") for name in sections)]
    yield from (ImageRef.parse(image).repository for image in images if image)
    if final.node.is_controlplane and not final.find("cluster", "etcd", "image"):
        yield "registry.k8s.io/etcd"


def _aliases(final: FinalConfig) -> Iterator[Finding]:
    """Report aliases whose links are taken. A pattern takes all that match; any other alias, only a single match."""

    def hides(earlier: tuple[bool, set[str]], later: tuple[bool, set[str]]) -> bool:
        return earlier[1] <= later[1] if earlier[0] else not later[0] and earlier[1] == later[1]

    documents = list(final.configuration.of_kind("LinkAliasConfig"))
    if has_alias_patterns(final.configuration.release):  # these releases also apply aliases in the order of their names
        documents.sort(key=lambda document: document.name)
    aliases = [
        (document.title, ("selector", "match"), ("%d" in document.name, _terms(match)))
        for document in documents
        if (match := get(document.values, "selector", "match"))
    ]
    ports = {f"LinkAliasConfig/{port['name']}" for port in final.facts.ports if final.facts.has_link_documents}
    for (title, path, _), (earlier, _, _) in _hidden(aliases, hides):
        if ports & {title, earlier}:  # own-link rejects this
            continue
        message = f"{title} never names a link, because {earlier} is applied first and a link has only one alias"
        yield final.finding(message, "make the selectors match different links", title=title, path=path)


def _terms(expression: str) -> set[str]:
    text = "".join(expression.split())
    return ({text} if re.search(r"\|\||\?|!\(", text) else set(text.split("&&"))) - {"true"}


def _routing_rules(final: FinalConfig) -> Iterator[Finding]:
    def hides(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> bool:
        is_final = earlier.get("action") in ("blackhole", "unreachable", "prohibit")  # a lookup can fall through
        has_family = bool(earlier.get("src") or earlier.get("dst"))
        same = all(earlier.get(key) in (None, later.get(key)) for key in _ROUTING_SELECTORS)
        has_addresses = all(_contains(earlier.get(key), later.get(key)) for key in ("src", "dst"))
        return is_final and has_family and same and has_addresses

    documents = [document for document in final.configuration.of_kind("RoutingRuleConfig") if document.name.isdecimal()]
    rules = [(document.title, (), document.values) for document in sorted(documents, key=lambda rule: int(rule.name))]
    for (title, path, _), (earlier, _, _) in _hidden(rules, hides):
        message = f"{title} never applies, because {earlier} rejects all of its packets first"
        yield final.finding(message, "give it a lower number than that rule", title=title, path=path)


def _contains(outer: str | None, inner: str | IPv4Address | IPv6Address | None) -> bool:
    """Return whether a network contains a network or address. No network stands for all addresses."""
    if not outer or not inner:
        return not outer
    first, second = parse_network(outer), parse_network(inner)
    if first is None or second is None:  # an exclusion, or an error that Talos's validation reports
        return False
    return second.network_address in first and second.prefixlen >= first.prefixlen


def _routes(final: FinalConfig) -> Iterator[Finding]:
    """Report a second IPv4 route with the same destination, table and metric. Other checks cover default routes."""
    first: dict[tuple[object, ...], tuple[str, Path, str]] = {}
    for title, path, route in routes_of(final):
        destination, gateway = route.get("network") or route.get("destination") or "", route.get("gateway")
        if gateway and "." in destination and not destination.endswith("/0"):
            key = destination, route.get("table") or "main", route.get("metric") or DEFAULT_METRIC
            other_title, other_path, other = first.setdefault(key, (title, path, gateway))
            if other != gateway:
                source = f"{other} ({final.source_of(other_path, other_title)})"
                message = f"only one route to {destination} is used, as the one via {source} has the same metric"
                yield final.finding(message, "remove one, or give them different metrics", title=title, path=path)


def _firewall(final: FinalConfig) -> Iterator[Finding]:
    """Report rules that share a port while the default action is accept. Each then drops all but its own subnets."""
    firewall = RuleSet.of(final.configuration)
    for rule in () if firewall.blocks else firewall.rules:
        for other in firewall.rules:
            starts = (ports.start for ports in (*rule.ports, *other.ports))
            shared = [port for port in starts if rule.covers_port(port, other.protocol)]
            port = next((port for port in shared if other.covers_port(port, rule.protocol)), None)
            if port and any(
                not (excluded or other.allows(subnet) or _narrows(other, subnet)) for subnet, excluded in rule.subnets
            ):
                message = f"{other.title} drops clients that {rule.title} allows on port {port}"
                hint = "list all subnets for the port in one rule, because the default action is accept"
                yield final.finding(message, hint, title=rule.title, path=("ingress",))
                return


def _narrows(rule: NetworkRule, subnet: Span) -> bool:
    """Return whether a rule allows part of a subnet, as a rule for one port within a wider range does on purpose."""
    return any(own[0] == subnet[0] and subnet[1] <= own[1] and own[2] <= subnet[2] for own, _ in rule.subnets)


def _kubelet_subnets(final: FinalConfig) -> Iterator[Finding]:
    """Report a subnet with another address of the node. The kubelet takes the first match of each IP family."""
    path = ("machine", "kubelet", "nodeIP", "validSubnets")
    subnets = [str(subnet) for subnet in final.find(*path) or ()]
    if sum(not subnet.startswith("!") for subnet in subnets) < 2:
        return
    static = (address.ip for link in link_settings(final.configuration) for address in link.addresses)
    addresses = [
        address
        for address in dict.fromkeys((*final.node.addresses, *static))
        if not any(_contains(subnet[1:], address) for subnet in subnets if subnet.startswith("!"))
    ]
    chosen: dict[int, IPv4Address | IPv6Address] = {}
    for index, subnet in enumerate(subnets):
        matches = [address for address in addresses if _contains(subnet, address)]
        if matches and chosen.setdefault(matches[0].version, matches[0]) not in matches:
            message = f"the kubelet never uses {subnet}, because an earlier subnet matches another address of the node"
            hint = "remove one of them: the kubelet uses the node's address from the stack file"
            yield final.finding(message, hint, path=(*path, index))


def _endpoint_filters(final: FinalConfig) -> Iterator[Finding]:
    """Report an exclusion that comes too early. It only removes the addresses that the subnets before it matched."""
    filters = list(final.all_at("machine", "network", "kubespan", "filters", "endpoints", "*"))
    for (title, path, exclusion), (_, _, subnet) in _hidden(filters[::-1], _includes_again):
        message = f"{exclusion} excludes nothing, because {subnet} after it includes those addresses again"
        yield final.finding(message, "move it to the end", title=title, path=path)


def _includes_again(subnet: str, exclusion: str) -> bool:
    return exclusion.startswith("!") and _contains(subnet, exclusion[1:])


def check_audit_policy(final: FinalConfig) -> Iterator[Finding]:
    """Reject an unknown key in the audit policy, because Talos then starts no control plane pod."""
    for steps, keys in _POLICY_KEYS if final.node.is_controlplane else ():
        for title, path, values in final.all_at(*_POLICY, *steps):
            for key in (key for key in values if key not in keys) if isinstance(values, dict) else ():
                message = f"Talos cannot read the audit policy, so no control plane pod starts: unknown key {key}"
                hint = f"fix the name{did_you_mean(str(key), keys)}"
                yield final.finding(message, hint, title=title, path=(*path, key))


def check_anonymous_access(final: FinalConfig) -> Iterator[Finding]:
    """Reject a KubeAuthenticationConfig without anonymous, because it allows anonymous requests everywhere."""
    for document in final.configuration.of_kind(_AUTHENTICATION):
        if "anonymous" not in (document.values.get("configuration") or {}):
            message = "does not set anonymous, so the API server accepts anonymous requests on all paths"
            hint = "add anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}"
            yield final.finding(message, hint, title=document.title, path=("configuration",))

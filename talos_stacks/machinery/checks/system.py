"""Validate the documents for registries, logging, extensions, the watchdog and image verification."""

import re
from collections.abc import Callable

from talos_stacks.machinery.cel.checker import OOM_RANKING, OOM_TRIGGER, expression_problem
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_at_least,
    check_not_negative,
    has_port,
    require_name,
)
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.releases.talos_features import (
    checks_only_pem_encoding,
    warns_about_image_patterns,
    warns_about_pattern_registries,
)
from talos_stacks.machinery.urls import parse_go_url

_WATCHDOG_MINIMUM = 10


def check_registry_mirror(values: Values, problems: Problems) -> None:
    """Check a RegistryMirrorConfig."""
    require_name(values, problems)
    for index, endpoint in enumerate(values.get("endpoints", ())):
        url = endpoint.get("url", "")
        if not url:
            problems.error(f"endpoints[{index}].url", "is missing")
        elif parse_go_url(url).scheme not in ("http", "https"):
            problems.error(f"endpoints[{index}].url", "must be an http or https URL")


def check_registry_auth(values: Values, problems: Problems) -> None:
    """Check a RegistryAuthConfig."""
    require_name(values, problems)
    if sum(bool(values.get(key)) for key in ("username", "identityToken", "auth")) > 1:
        problems.error("", "use only one of username with password, auth, identityToken", "auth")


def check_registry_tls(values: Values, problems: Problems) -> None:
    """Check a RegistryTLSConfig."""
    require_name(values, problems)
    if values.get("ca") and (problem := certificate_problem(values["ca"])):
        problems.error("ca", problem)
    identity = values.get("clientIdentity")
    if identity is not None:
        is_pem_only = checks_only_pem_encoding(problems.release)
        cert, key = identity.get("cert", ""), identity.get("key", "")
        if problem := blocks_problem(cert, "CERTIFICATE") if is_pem_only else certificate_problem(cert):
            problems.error("clientIdentity.cert", problem)
        if problem := blocks_problem(key) if is_pem_only else key_problem(key):
            problems.error("clientIdentity.key", problem)


def check_extension_service(values: Values, problems: Problems) -> None:
    """Check an ExtensionServiceConfig."""
    files = values.get("configFiles", [])
    require_name(values, problems)
    if not files and not values.get("environment"):
        problems.error("", "neither configFiles nor environment is set")
    for index, file in enumerate(files):
        for key in ("content", "mountPath"):
            if not file.get(key):
                problems.error(f"configFiles[{index}].{key}", "is missing")


def check_environment(values: Values, problems: Problems) -> None:
    """Check an EnvironmentConfig."""
    for name in values.get("variables", {}):
        if not re.fullmatch("[A-Za-z_][A-Za-z0-9_]*", name):
            problems.error("", "is not a valid environment variable name", "variables", name, value=name)


def check_event_sink(values: Values, problems: Problems) -> None:
    """Check an EventSinkConfig."""
    if not has_port(values.get("endpoint", "")):
        problems.error("endpoint", "must have the form host:port")


def check_kmsg_log(values: Values, problems: Problems) -> None:
    """Check a KmsgLogConfig."""
    require_name(values, problems)
    if not values.get("url"):
        problems.error("url", "is missing")
        return
    url = parse_go_url(values["url"])
    if url.scheme not in ("tcp", "udp") or url.path not in ("", "/") or not url.port:
        problems.error("url", "must be tcp or udp, with a port and without a path")


def check_oom(values: Values, problems: Problems) -> None:
    """Check an OOMConfig."""
    for key, context in (("triggerExpression", OOM_TRIGGER), ("cgroupRankingExpression", OOM_RANKING)):
        if values.get(key) and (problem := expression_problem(values[key], context, problems.release)):
            problems.error(f"{key}:", problem)
    check_not_negative(values, problems, "sampleInterval")


def check_watchdog(values: Values, problems: Problems) -> None:
    """Check a WatchdogTimerConfig."""
    if not values.get("device"):
        problems.error("device", "is missing")
    check_at_least(values, problems, "timeout", _WATCHDOG_MINIMUM)


def check_siderolink(values: Values, problems: Problems) -> None:
    """Check a SideroLinkConfig."""
    if not values.get("apiUrl"):
        problems.error("apiUrl", "is missing")
        return
    url = parse_go_url(values["apiUrl"])
    if url.scheme not in ("https", "grpc") or url.path not in ("", "/"):
        problems.error("apiUrl", "must be https or grpc and have no path")


def check_image_verification(values: Values, problems: Problems) -> None:
    """Check an ImageVerificationConfig."""
    for index, rule in enumerate(values.get("rules", ())):
        _check_image_rule(rule, problems.nested(f"rules[{index}]"))


def _check_image_rule(rule: Values, problems: Problems) -> None:
    image = rule.get("image", "")
    if not image:
        problems.error("image", "is missing")
    if warns_about_image_patterns(problems.release):
        _check_image_pattern(image, problems)
    verifiers = [key for key in ("keyless", "publicKey") if key in rule]
    actions = [key for key in ("skip", "deny") if rule.get(key)]
    if len(actions) + len(verifiers) != 1:
        problems.error("", "set exactly one of skip, deny, keyless, publicKey")
    if (keyless := rule.get("keyless")) is not None:
        if not keyless.get("issuer"):
            problems.error("keyless.issuer", "is missing")
        if not keyless.get("subject") and not keyless.get("subjectRegex"):
            problems.error("keyless", "requires subject or subjectRegex")
    if rule.get("publicKey") == {}:
        problems.error("publicKey.certificate", "is missing")


def _check_image_pattern(image: str, problems: Problems) -> None:
    if "@" in image:
        problems.warn("image", "contains @, but patterns match only the registry and repository, not a digest")
    if ":" in image.partition("/")[2]:
        problems.warn("image", "contains :, but patterns match only the registry and repository, not a tag")
    if warns_about_pattern_registries(problems.release):
        if image and _matches_nothing(image):
            problems.warn("image", "matches no image; images are matched by full name, such as docker.io/library/nginx")
    elif "/" not in image and image not in ("*", ""):
        problems.warn("image", "has no /; images are matched by full name, such as docker.io/library/nginx")


def _matches_nothing(pattern: str) -> bool:
    """Return whether a pattern lacks a registry. It then matches nothing, since images are matched by full name."""
    start, star, _ = pattern.partition("*")
    registry, slash, _ = start.partition("/")
    if not slash:
        return not star
    return not re.search("[.:]", registry) and registry.lower() != "localhost"


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "RegistryMirrorConfig": check_registry_mirror,
    "RegistryAuthConfig": check_registry_auth,
    "RegistryTLSConfig": check_registry_tls,
    "ExtensionServiceConfig": check_extension_service,
    "EnvironmentConfig": check_environment,
    "EventSinkConfig": check_event_sink,
    "KmsgLogConfig": check_kmsg_log,
    "OOMConfig": check_oom,
    "WatchdogTimerConfig": check_watchdog,
    "SideroLinkConfig": check_siderolink,
    "ImageVerificationConfig": check_image_verification,
}

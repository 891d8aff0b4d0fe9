"""Validate the documents for the host: registries, logging, extensions, files, the kernel and the container runtime."""

import re
from collections.abc import Callable
from posixpath import normpath

from talos_stacks.machinery.cel.checker import DISK, OOM_RANKING, OOM_TRIGGER, expression_problem
from talos_stacks.machinery.checks.machine import check_runtime_spec, check_seccomp_profile
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_at_least,
    check_match,
    check_not_negative,
    clean_path,
    has_port,
    label_key_problem,
    require_fields,
    require_name,
)
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.releases import talos_features
from talos_stacks.machinery.values import get

_WATCHDOG_MINIMUM = 10
_KMSG_FIELDS = ("clock", "facility", "msg", "priority", "seq", "talos-level", "talos-time")

_MANAGED_FILES = re.compile(
    r"resolv\.conf|hosts|machine-id|extensions\.yaml|localtime|os-release|xattr\.conf"
    r"|(apparmor(\.d)?|ca-certificates|cni|cri|kubernetes|lvm|pki|selinux|ssl)(/.*)?"
)
_STORAGE_FILES = re.compile(r"(iscsi|nvme)(/.*)?")
_STORAGE_IDENTITIES = re.compile(r"iscsi(/initiatorname\.iscsi)?|nvme(/hostid|/hostnqn)?")


def _check_registry_mirror(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    for index, endpoint in enumerate(values.get("endpoints", ())):
        url = endpoint.get("url", "")
        if not url:
            problems.error(f"endpoints[{index}].url", "is missing")
        elif parse_go_url(url).scheme not in ("http", "https"):
            problems.error(f"endpoints[{index}].url", "must be an http or https URL")


def _check_registry_auth(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    if sum(bool(values.get(key)) for key in ("username", "identityToken", "auth")) > 1:
        problems.error("", "use only one of username with password, auth, identityToken", "auth")


def _check_registry_tls(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    if values.get("ca") and (problem := certificate_problem(values["ca"])):
        problems.error("ca", problem)
    identity = values.get("clientIdentity")
    if identity is not None:
        is_pem_only = talos_features.checks_only_pem_encoding(problems.release)
        cert, key = identity.get("cert", ""), identity.get("key", "")
        if problem := blocks_problem(cert, "CERTIFICATE") if is_pem_only else certificate_problem(cert):
            problems.error("clientIdentity.cert", problem)
        if problem := blocks_problem(key) if is_pem_only else key_problem(key):
            problems.error("clientIdentity.key", problem)


def _check_extension_service(values: Values, problems: Problems) -> None:
    files = values.get("configFiles", [])
    require_name(values, problems)
    if not files and not values.get("environment"):
        problems.error("", "neither configFiles nor environment is set")
    for index, file in enumerate(files):
        for key in ("content", "mountPath"):
            if not file.get(key):
                problems.error(f"configFiles[{index}].{key}", "is missing")
    if talos_features.checks_extension_paths(problems.release):
        if not re.fullmatch("[a-z0-9_-]*", values.get("name", "")):
            problems.error("name", "may contain only lowercase letters, digits, - and _", value=values["name"])
        _check_mount_paths([file.get("mountPath", "") for file in files], problems)


def _check_mount_paths(paths: list[str], problems: Problems) -> None:
    for index, path in enumerate(paths):
        location = f"configFiles[{index}].mountPath"
        if not path:
            continue
        if not path.startswith("/") or path == "/" or path != clean_path(path):
            problems.error(location, "must be an absolute path without //, ., .. or a final /", value=path)
        elif path in paths[:index] or any(other and path.startswith(f"{other}/") for other in paths):
            problems.error(location, "is the path of another file, or is below it", value=path)


def _check_environment(values: Values, problems: Problems) -> None:
    for name in values.get("variables", {}):
        if not re.fullmatch("[A-Za-z_][A-Za-z0-9_]*", name):
            problems.error("", "is not a valid environment variable name", "variables", name, value=name)


def _check_event_sink(values: Values, problems: Problems) -> None:
    if not has_port(values.get("endpoint", "")):
        problems.error("endpoint", "must have the form host:port")


def _check_kmsg_log(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    if not values.get("url"):
        problems.error("url", "is missing")
        return
    url = parse_go_url(values["url"])
    if url.scheme not in ("tcp", "udp") or url.path not in ("", "/") or not url.port:
        problems.error("url", "must be tcp or udp, with a port and without a path")
    for tag in values.get("extraTags", ()):
        if tag in _KMSG_FIELDS:
            problems.error("extraTags:", "is reserved by Talos", value=tag)


def _check_oom(values: Values, problems: Problems) -> None:
    for key, context in (("triggerExpression", OOM_TRIGGER), ("cgroupRankingExpression", OOM_RANKING)):
        if values.get(key) and (problem := expression_problem(values[key], context, problems.release)):
            problems.error(f"{key}:", problem)
    check_not_negative(values, problems, "sampleInterval")


def _check_watchdog(values: Values, problems: Problems) -> None:
    require_fields("device")(values, problems)
    check_at_least(values, problems, "timeout", _WATCHDOG_MINIMUM)


def _check_siderolink(values: Values, problems: Problems) -> None:
    if not values.get("apiUrl"):
        problems.error("apiUrl", "is missing")
        return
    url = parse_go_url(values["apiUrl"])
    if url.scheme not in ("https", "grpc") or url.path not in ("", "/"):
        problems.error("apiUrl", "must be https or grpc and have no path")


def _check_image_verification(values: Values, problems: Problems) -> None:
    for index, rule in enumerate(values.get("rules", ())):
        _check_image_rule(rule, problems.nested(f"rules[{index}]"))


def _check_image_rule(rule: Values, problems: Problems) -> None:
    image = rule.get("image", "")
    if not image:
        problems.error("image", "is missing")
    if talos_features.warns_about_image_patterns(problems.release):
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
    if talos_features.warns_about_pattern_registries(problems.release):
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


def _check_etc_file(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    allows_storage_files = talos_features.allows_storage_etc_files(problems.release)
    reserved = _STORAGE_IDENTITIES if allows_storage_files else _STORAGE_FILES
    if not name or name.startswith((".", "/")) or normpath(name).startswith("../") or normpath(name) == "..":
        problems.error("name", "must be a path relative to /etc")
    elif allows_storage_files and name != normpath(name):
        problems.error("name", f"must be written as {normpath(name)}", value=name)
    elif _MANAGED_FILES.fullmatch(name) or reserved.fullmatch(name):
        problems.error("name", f"{name} is reserved by Talos")


def _check_kernel_parameters(values: Values, problems: Problems) -> None:
    if "" in values.get("params", {}):
        problems.error("params:", "a key is empty")


def _check_unattended_install(values: Values, problems: Problems) -> None:
    if not get(values, "installer", "image"):
        problems.warn("installer.image", "is missing; only Image Factory boot images can install without it")
    match = get(values, "provisioning", "diskSelector", "match")
    check_match(match, "provisioning.diskSelector.match", DISK, problems)


def _check_cri_customization(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if problem := label_key_problem(name):
        problems.error("name", problem, value=name)
    elif name == "customization":
        problems.error("name", "is reserved by Talos", value=name)


def _check_base_runtime_spec(values: Values, problems: Problems) -> None:
    check_runtime_spec(values.get("overrides"), problems.nested("overrides"))


def _check_seccomp_document(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if not re.fullmatch("[A-Za-z0-9._-]{1,255}", name) or name in (".", ".."):
        problems.error("name", "must be a file name of 1 to 255 letters, digits, ., _ and -", value=name)
    check_seccomp_profile(values.get("profile") or {}, problems.nested("profile"))


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "RegistryMirrorConfig": _check_registry_mirror,
    "RegistryAuthConfig": _check_registry_auth,
    "RegistryTLSConfig": _check_registry_tls,
    "ExtensionServiceConfig": _check_extension_service,
    "EnvironmentConfig": _check_environment,
    "EventSinkConfig": _check_event_sink,
    "KmsgLogConfig": _check_kmsg_log,
    "OOMConfig": _check_oom,
    "WatchdogTimerConfig": _check_watchdog,
    "SideroLinkConfig": _check_siderolink,
    "ImageVerificationConfig": _check_image_verification,
    "EtcFileConfig": _check_etc_file,
    "KernelModuleConfig": require_fields("name"),
    "SysctlConfig": _check_kernel_parameters,
    "SysfsConfig": _check_kernel_parameters,
    "UnattendedInstallConfig": _check_unattended_install,
    "CRICustomizationConfig": _check_cri_customization,
    "CRIBaseRuntimeSpecConfig": _check_base_runtime_spec,
    "SeccompProfileConfig": _check_seccomp_document,
}

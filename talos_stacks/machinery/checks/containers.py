"""Validate a ContainerConfig, and its references to volumes, seccomp profiles and other containers."""

import re
from collections.abc import Iterator, Sequence
from graphlib import CycleError, TopologicalSorter

from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_ids,
    check_not_negative,
    clean_path,
    millicores_of,
    nanoseconds_of,
    require_fields,
)
from talos_stacks.machinery.checks.volumes import is_read_only, mountable_volumes
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.go_formats import parse_byte_size, parse_go_url
from talos_stacks.machinery.releases.talos_features import accepts_one_letter_images, has_container_lifecycle
from talos_stacks.machinery.values import get

_NAME_LENGTH = 63
_OPTIONS = ("ro", "rw", "noexec", "nosuid", "nodev", "noatime", "rbind", "rshared")
_NETWORKS = ("addresses", "connectivity", "hostname", "etcfiles")
_PROBES = ("tcp", "http", "grpc")
_RUNTIME_DEVICES = re.compile(
    "/dev/(console|core|fd|full|mqueue|null|ptmx|pts|random|shm|stderr|stdin|stdout|tty|urandom|zero)(/.*)?", re.DOTALL
)
_LONGEST_STOP = "4m"
# The part before the first slash is a registry only if it looks like a host.
_REGISTRY = r"(?:[^/]*[.:][^/]*|localhost)/"
_IMAGE = re.compile(
    rf"(?P<registry>{_REGISTRY}|(?!{_REGISTRY}))(?P<repository>[a-z0-9_./-]{{1,255}})"
    r"(?::[A-Za-z0-9_.-]{1,128})?(?P<digest>@sha256:[0-9a-f]{64})?"
)


def _check_container(values: Values, problems: Problems) -> None:
    if not re.fullmatch(f"[a-z0-9-]{{1,{_NAME_LENGTH}}}", values.get("name", "")):
        problems.error("name", f"must be 1 to {_NAME_LENGTH} lowercase letters, digits and hyphens")
    _check_image(values.get("image", ""), problems)
    for index, variable in enumerate(values.get("environment", ())):
        if "=" not in variable:
            problems.error(f"environment[{index}]", "must be written as KEY=value")
    _check_devices(values.get("devices", ()), _check_mounts(values.get("mounts", ()), problems), problems)
    _check_security(values.get("security") or {}, problems.nested("security"))
    if (mode := get(values, "network", "mode") or "none") not in ("none", "host"):
        problems.error("network.mode", "must be none or host", value=mode)
    _check_limits(get(values, "resources", "limits") or {}, problems.nested("resources.limits"))
    _check_dependencies(values, problems)
    for key, number in (values.get("runAs") or {}).items():
        if number < 0:
            problems.error(f"runAs.{key}", "must not be negative")
    check_ids(values.get("runAs") or {}, problems.nested("runAs"), "uid", "gid")
    _check_lifecycle(values.get("lifecycle") or {}, problems.nested("lifecycle"))


def _check_image(image: str, problems: Problems) -> None:
    match = _IMAGE.fullmatch(image)
    shortest = 1 if accepts_one_letter_images(problems.release) else 2
    if not match or len(match["repository"]) < shortest or not _is_host(match["registry"].removesuffix("/")):
        problems.error("image", "is not a valid image reference", value=image)
    elif not match["digest"]:
        problems.warn("image", "has no digest, so a restart may run a different image", value=image)


def _is_host(name: str) -> bool:
    try:
        return parse_go_url(f"//{name}").host == name
    except ValueError:
        return False


def _sources_of(mount: Values) -> Values:
    """Return what a mount sets. ``volume`` overrides its older name, ``userVolume``."""
    return {kind: spec for kind, spec in mount.items() if kind != "userVolume" or "volume" not in mount}


def _check_mounts(mounts: Sequence[Values], problems: Problems) -> list[str]:
    """Check the mounts, and return their destinations."""
    targets = []
    volume = "volume" if has_container_lifecycle(problems.release) else "userVolume"
    for index, mount in enumerate(map(_sources_of, mounts)):
        mount_problems = problems.nested(f"mounts[{index}]")
        if len(mount) != 1:
            mount_problems.error("", f"set exactly one of {volume}, tmpfs, hostPath")
            continue
        ((kind, spec),) = mount.items()
        _check_mount(kind, spec, mount_problems.nested(kind))
        target = spec.get("destination", "")
        if target in targets:
            mount_problems.error("", "is the destination of two mounts", value=target)
        targets.append(target)
    return targets


def _check_mount(kind: str, spec: Values, problems: Problems) -> None:
    if kind in ("volume", "userVolume") and not spec.get("name"):
        problems.error("name", "is missing")
    for key in ("source", "destination") if kind == "hostPath" else ("destination",):
        if not spec.get(key, "").startswith("/"):
            problems.error(key, "must be an absolute path")
    options = spec.get("options", ())
    for option in options:
        if option not in _OPTIONS:
            problems.error("options:", f"must be one of {', '.join(_OPTIONS)}", value=option)
    if "ro" in options and "rw" in options:
        problems.error("options", "ro and rw are mutually exclusive")


def _check_devices(devices: Sequence[Values], mount_targets: Sequence[str], problems: Problems) -> None:
    taken = [clean_path(target) for target in mount_targets if target]
    names = []
    for index, device in enumerate(devices):
        device_problems = problems.nested(f"devices[{index}].rawVolume")
        spec = device.get("rawVolume") or {}
        require_fields("name")(spec, device_problems)
        if spec.get("name") in names:
            device_problems.error("name", "is listed twice", value=spec.get("name"))
        names.append(spec.get("name"))
        target = spec.get("destination", "")
        if not target.startswith("/dev/") or target != clean_path(target):
            device_problems.error("destination", "must be a clean path below /dev/", value=target)
        elif _RUNTIME_DEVICES.fullmatch(target):
            device_problems.error("destination", "is reserved by the container runtime", value=target)
        elif any(_contains(target, other) or _contains(other, target) for other in taken):
            device_problems.error("destination", "overlaps a mount or another device", value=target)
        else:
            taken.append(target)


def _contains(folder: str, path: str) -> bool:
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def _check_security(spec: Values, problems: Problems) -> None:
    if (profile := spec.get("profile", "restricted")) not in ("restricted", "privileged"):
        problems.error("profile", "must be restricted or privileged", value=profile)
    seccomp = spec.get("seccompProfile") or {}
    if (kind := seccomp.get("type", "default")) not in ("default", "unconfined", "localhost"):
        problems.error("seccompProfile.type", "must be default, unconfined or localhost", value=kind)
    elif (kind == "localhost") != ("localhostProfile" in seccomp):
        problems.error("seccompProfile.localhostProfile", "must be set if, and only if, the type is localhost")
    added, dropped = (get(spec, "capabilities", key) or () for key in ("add", "drop"))
    if "ALL" in added:
        problems.error("capabilities.add", "cannot be ALL; use the privileged profile")
    for name in (*added, *dropped):
        if not re.fullmatch("(?!CAP_)[A-Z_]+", name):
            problems.error("capabilities:", "must be uppercase and without CAP_, such as NET_ADMIN", value=name)
        if name in added and name in dropped:
            problems.error("capabilities:", "is both added and dropped", value=name)


def _check_limits(limits: Values, problems: Problems) -> None:
    for key in ("memory", "swap"):
        try:
            parse_byte_size(limits.get(key) or "0")
        except ValueError:
            problems.error(key, "must be a size such as 512MiB")
    if "cpu" in limits and not millicores_of(limits["cpu"]):
        problems.error("cpu", "must be in millicores, such as 1500m")


def _depends_on(values: Values) -> tuple[str, Values]:
    """Return the location and the values of a container's dependencies."""
    spec = get(values, "lifecycle", "dependsOn")
    return ("dependsOn", values.get("dependsOn") or {}) if spec is None else ("lifecycle.dependsOn", spec)


def _awaited_containers(spec: Values) -> list[tuple[str, str]]:
    """Return the name and the condition of each container that another one waits for."""
    return [
        (item, "running") if isinstance(item, str) else (item.get("name", ""), item.get("condition", "running"))
        for item in spec.get("containers", ())
    ]


def _check_dependencies(values: Values, problems: Problems) -> None:
    location, spec = _depends_on(values)
    if "dependsOn" in values and location != "dependsOn":
        problems.error("dependsOn", "and lifecycle.dependsOn are mutually exclusive; use only the latter")
    elif "dependsOn" in values and has_container_lifecycle(problems.release):
        problems.warn("dependsOn", "is deprecated; use lifecycle.dependsOn")
    problems = problems.nested(location)
    for path in spec.get("paths", ()):
        if not path.startswith("/"):
            problems.error("paths:", "is not an absolute path", value=path)
    key = "network" if spec.get("network") else "networks"
    for network in spec.get(key, ()):
        if network not in _NETWORKS:
            problems.error(f"{key}:", f"must be one of {', '.join(_NETWORKS)}", value=network)
    _check_awaited_containers(spec, values.get("name", ""), problems)


def _check_awaited_containers(spec: Values, name: str, problems: Problems) -> None:
    seen = set()
    for other, condition in _awaited_containers(spec):
        if other in ("", name):
            problems.error("containers:", "must name another container", value=other)
        elif other in seen and has_container_lifecycle(problems.release):
            problems.error("containers:", "is listed twice", value=other)
        seen.add(other)
        if condition not in ("running", "succeeded"):
            problems.error("containers: the condition", "must be running or succeeded", value=condition)


def _check_lifecycle(spec: Values, problems: Problems) -> None:
    if "healthCheck" in spec:
        _check_health_check(spec["healthCheck"], problems.nested("healthCheck"))
    if "stopTimeout" in spec and not 0 < nanoseconds_of(spec["stopTimeout"]) <= nanoseconds_of(_LONGEST_STOP):
        problems.error("stopTimeout", f"must be greater than 0 and at most {_LONGEST_STOP}")
    _check_restart(spec.get("restart") or {}, problems.nested("restart"))


def _check_health_check(spec: Values, problems: Problems) -> None:
    probes = [probe for probe in _PROBES if probe in spec]
    if len(probes) == 1:
        require_fields(f"{probes[0]}.port")(spec, problems)
    else:
        problems.error("", f"set exactly one of {', '.join(_PROBES)}")
    if not _is_request_path(path := get(spec, "http", "path") or "/"):
        problems.error("http.path", "must be the path of a URL, with a leading / and no fragment", value=path)
    check_not_negative(spec, problems, "initialDelay", "interval", "timeout")
    if nanoseconds_of(spec.get("timeout", "1s")) > nanoseconds_of(spec.get("interval", "10s")) > 0:
        problems.error("timeout", "must not exceed interval; their defaults are 1s and 10s")


def _is_request_path(path: str) -> bool:
    try:
        parse_go_url(f"http://localhost{path}")
    except ValueError:
        return False
    return path.startswith("/") and "#" not in path


def _check_restart(spec: Values, problems: Problems) -> None:
    policy = spec.get("policy", "always")
    if policy not in ("always", "on-failure", "never"):
        problems.error("policy", "must be always, on-failure or never", value=policy)
    if "maxRetries" in spec and policy != "on-failure":
        problems.error("maxRetries", "requires the policy on-failure")
    if not 0 <= spec.get("maxRetries", 0) < 2**32:
        problems.error("maxRetries", f"must be from 0 to {2**32 - 1}")
    delay = nanoseconds_of(spec.get("delay", "5s"))
    if delay <= 0:
        problems.error("delay", "must be greater than 0")
    elif "maxDelay" in spec and nanoseconds_of(spec["maxDelay"]) < delay:
        problems.error("maxDelay", "must be at least delay, whose default is 5s")


def check_container_references(configuration: Configuration, problems: Problems) -> None:
    """Check that the config declares what its containers use, and that their dependencies have no cycle."""
    containers = configuration.of_kind("ContainerConfig")
    _check_start_order(containers, problems)
    if not containers or not has_container_lifecycle(problems.release):
        return
    volumes = mountable_volumes(configuration)
    profiles = {get(profile, "name") for profile in configuration.find("machine", "seccompProfiles") or ()}
    free_devices = {volume.name for volume in configuration.of_kind("RawVolumeConfig")}
    for container in containers:
        own = problems.for_document(container.title)
        for location, mount in _volume_mounts(container.values):
            _check_mounted_volume(mount, volumes.get(mount["name"]), own.nested(location))
        profile = get(container.values, "security", "seccompProfile", "localhostProfile")
        if profile and profile not in profiles:
            own.error("security.seccompProfile.localhostProfile", "has no SeccompProfileConfig", value=profile)
        for index, device in enumerate(container.values.get("devices", ())):
            if (name := get(device, "rawVolume", "name")) and name not in free_devices:
                message = "must name a RawVolumeConfig that no other device uses"
                own.error(f"devices[{index}].rawVolume.name", message, value=name)
            free_devices.discard(name)


def _check_start_order(containers: Sequence[Document], problems: Problems) -> None:
    policies = {one.name: get(one.values, "lifecycle", "restart", "policy") or "always" for one in containers}
    order = TopologicalSorter[str]()
    locations = {}
    for container in containers:
        location, spec = _depends_on(container.values)
        locations[container.name] = location
        own = problems.for_document(container.title)
        for name, condition in _awaited_containers(spec):
            order.add(container.name, name)
            if name not in policies:
                own.error(f"{location}.containers:", "is not a defined container", value=name)
            elif condition == "succeeded" and policies[name] == "always":
                message = "never succeeds; set its restart policy to on-failure or never"
                own.error(f"{location}.containers:", message, value=name)
    try:
        order.prepare()
    except CycleError as error:
        cycle = error.args[1]
        message = f"the containers have a dependency cycle: {' -> '.join(reversed(cycle))}"
        path = (*locations[cycle[0]].split("."), "containers")
        problems.for_document(f"ContainerConfig/{cycle[0]}").error("", message, *path)


def _volume_mounts(values: Values) -> Iterator[tuple[str, Values]]:
    """Yield the location and the values of each mount that names a volume."""
    for index, mount in enumerate(values.get("mounts", ())):
        for kind, spec in _sources_of(mount).items():
            if "name" in spec:
                yield f"mounts[{index}].{kind}", spec


def _check_mounted_volume(mount: Values, volume: Document | None, problems: Problems) -> None:
    options = mount.get("options", ())
    if volume is None:
        problems.error("name", "is not a user, existing, external or inline data volume", value=mount["name"])
    elif volume.kind == "InlineDataVolumeConfig":
        if "rw" in options or "rshared" in options:
            problems.error("options", "cannot have rw or rshared for an inline data volume")
    elif is_read_only(volume) and "ro" not in options:
        problems.error("options", "must have ro, because the volume is read-only")


CHECKS = {"ContainerConfig": _check_container}

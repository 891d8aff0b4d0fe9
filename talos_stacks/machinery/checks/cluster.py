"""Validate the ``cluster`` section of the v1alpha1 document."""

from talos_stacks.machinery.checks.problems import Problems, Values, is_dns_name, is_subnet_filter
from talos_stacks.machinery.generate import host_problem
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.values import get

_ETCD = ("cluster", "etcd")
AUTHORIZERS = ("Node", "RBAC", "Webhook")


def check_cluster(cluster: Values | None, control_plane: bool, problems: Problems) -> None:
    if cluster is None:
        problems.error("cluster", "is missing")
        return
    endpoint = get(cluster, "controlPlane", "endpoint")
    if endpoint is not None:
        if problem := host_problem(endpoint):
            problems.error("cluster.controlPlane.endpoint", f"is invalid: {problem}")
    elif not uses_documents(problems.release) or "controlPlane" in cluster or "serviceAccount" in cluster:
        problems.error("cluster.controlPlane.endpoint", "is missing")
        return
    domain = get(cluster, "network", "dnsDomain")
    if domain and not is_dns_name(domain):
        problems.error("cluster.network.dnsDomain", "is not a valid DNS name", value=domain)
    _check_cloud_provider(cluster.get("externalCloudProvider"), problems)
    _check_etcd(cluster.get("etcd"), control_plane, problems)
    if not control_plane and get(cluster, "ca", "key"):
        problems.error("cluster.ca.key", "is not allowed on a worker")
    _check_manifests(cluster, problems)
    _check_discovery(cluster, problems)
    _check_components(cluster, problems)


def check_cni(cluster: Values, problems: Problems) -> None:
    """Check cluster.network.cni, which applies only to control plane nodes."""
    cni = get(cluster, "network", "cni")
    name = (cni or {}).get("name", "") if cni is not None else "flannel"
    urls = (cni or {}).get("urls", [])
    if name not in ("flannel", "custom", "none"):
        problems.error("cluster.network.cni.name", "must be one of flannel, custom, none", value=name)
        return
    if name in ("flannel", "none") and urls:
        problems.error("cluster.network.cni.urls", f"must be empty if the CNI is {name}")
    if name in ("none", "custom"):
        if get(cni, "flannel", "extraArgs"):
            problems.error("cluster.network.cni.flannel.extraArgs", f"must be empty if the CNI is {name}")
        if get(cni, "flannel", "kubeNetworkPoliciesEnabled"):
            problems.error(
                "cluster.network.cni.flannel.kubeNetworkPoliciesEnabled", f"must not be set if the CNI is {name}"
            )
    if name == "custom":
        if not urls:
            problems.warn("cluster.network.cni.urls", "should not be empty if the CNI is custom")
        for url in urls:
            if problem := host_problem(url):
                problems.error("cluster.network.cni.urls:", problem)


def _check_cloud_provider(provider: Values | None, problems: Problems) -> None:
    if provider is None:
        return
    manifests = provider.get("manifests", [])
    if manifests and not provider.get("enabled"):
        problems.error("cluster.externalCloudProvider", "is disabled but lists manifests")
        return
    for url in manifests:
        if problem := host_problem(url):
            problems.error("cluster.externalCloudProvider.manifests:", problem)


def _check_etcd(etcd: Values | None, control_plane: bool, problems: Problems) -> None:
    if etcd is None:
        return
    if not control_plane:
        problems.error("cluster.etcd", "is allowed only on control plane nodes")
        return
    if etcd.get("ca") is None:
        problems.error("cluster.etcd.ca", "is missing", *_ETCD)
    if etcd.get("subnet") and etcd.get("advertisedSubnets"):
        problems.error(
            "", "cluster.etcd sets both subnet and advertisedSubnets; use only advertisedSubnets", *_ETCD, "subnet"
        )
    advertised = etcd.get("advertisedSubnets") or [*filter(None, [etcd.get("subnet")])]
    listen = etcd.get("listenSubnets") or advertised
    for key, subnets in (("advertisedSubnets", advertised), ("listenSubnets", listen)):
        for subnet in subnets:
            if not is_subnet_filter(subnet):
                problems.error(f"cluster.etcd.{key}:", "is not a valid subnet", value=subnet)


def _check_manifests(cluster: Values, problems: Problems) -> None:
    names = set()
    for manifest in cluster.get("inlineManifests", ()):
        name = manifest.get("name", "")
        if not name.strip():
            problems.error("cluster.inlineManifests:", "a manifest has no name")
        if name in names:
            problems.error("cluster.inlineManifests: the name", "is defined twice", value=name)
        names.add(name)


def _check_discovery(cluster: Values, problems: Problems) -> None:
    discovery = cluster.get("discovery") or {}
    service = get(discovery, "registries", "service") or {}
    if not discovery.get("enabled") or service.get("disabled"):
        return
    endpoint = service.get("endpoint") or "https://discovery.talos.dev/"
    try:
        url = parse_go_url(endpoint)
    except ValueError as error:
        problems.error("cluster.discovery.registries.service.endpoint", f"must be {error}")
    else:
        if not url.scheme and not endpoint.startswith("/"):
            problems.error("cluster.discovery.registries.service.endpoint", "must be a URL")
        elif url.path not in ("", "/"):
            problems.error("cluster.discovery.registries.service.endpoint", "must have no path")
    for key in ("id", "secret"):
        if not cluster.get(key):
            problems.error("cluster.discovery", f"requires cluster.{key}")


def _check_components(cluster: Values, problems: Problems) -> None:
    server = cluster.get("apiServer") or {}
    authorizers = server.get("authorizationConfig")
    if authorizers is not None:
        for argument in server.get("extraArgs", {}):
            if argument == "authorization-mode" or argument.startswith("authorization-webhook-"):
                problems.error("cluster.apiServer", f"sets both authorizationConfig and {argument}; remove one")
                break
    for authorizer in authorizers or ():
        kind = (authorizer or {}).get("type", "")
        if not kind or not (authorizer or {}).get("name"):
            problems.error("cluster.apiServer.authorizationConfig:", "an authorizer must have a type and a name")
        elif kind not in AUTHORIZERS:
            valid = ", ".join(AUTHORIZERS)
            problems.error("cluster.apiServer.authorizationConfig: type", f"must be one of {valid}", value=kind)
    for component in ("apiServer", "controllerManager", "scheduler"):
        check_resources(f"cluster.{component}.resources", get(cluster, component, "resources"), problems)


def check_resources(location: str, resources: Values | None, problems: Problems) -> None:
    for part in ("requests", "limits"):
        for key in get(resources, part) or ():
            if key not in ("memory", "cpu"):
                problems.error(f"{location}.{part}:", "must be memory or cpu", value=key)

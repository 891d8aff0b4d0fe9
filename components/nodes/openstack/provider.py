"""Who asks OpenStack, and where: the stack alone says it."""

import json
from collections.abc import Collection, Mapping

import pulumi
import pulumi_openstack as openstack

from talos_stacks.topology import Node, OpenStackNode, OpenStackSettings, Topology

from ...providers import provider_of

PROVIDER_PACKAGE = "openstack"
SECRET = "openstackSecret"  # noqa: S105 - the name of a config key

_UNSAID = """
    CLOUD CLIENT_CONFIG_FILE TOKEN AUTH_TOKEN PASSWORD USER_ID PROJECT_ID TENANT_ID DOMAIN_ID DOMAIN_NAME DEFAULT_DOMAIN
    USER_DOMAIN_ID PROJECT_DOMAIN_ID APPLICATION_CREDENTIAL_NAME APPLICATION_CREDENTIAL_SECRET SYSTEM_SCOPE CACERT CERT
    KEY ENDPOINT_TYPE SWAUTH DELAYED_AUTH ALLOW_REAUTH IMAGE_ID IMAGE_NAME FLAVOR_ID FLAVOR_NAME POOL_NAME
"""
"""What the provider, or the library under it, fills gaps from. With CLOUD it reads clouds.yaml and drops what it was
given; without it, it reads no file."""


def environment(topology: Topology) -> Mapping[str, str | None]:
    """Return what the provider would take from the shell where the stack says nothing."""
    settings = settings_of(topology)
    user, project, domain = _asking(settings)
    return {
        "OS_AUTH_URL": settings.auth_url,
        "OS_REGION_NAME": settings.region,
        "OS_INSECURE": str(settings.insecure).lower(),
        "OS_IDENTITY_API_VERSION": "3",
        "OS_APPLICATION_CREDENTIAL_ID": settings.application_credential,
        "OS_USERNAME": user,
        "OS_USER_DOMAIN_NAME": domain,
        "OS_PROJECT_NAME": project,
        "OS_TENANT_NAME": project,
        "OS_PROJECT_DOMAIN_NAME": domain,
        **{f"OS_{name}": None for name in _UNSAID.split()},
    }


def lifecycle_secrets(topology: Topology) -> Collection[str]:
    """Return the OpenStack secret during a kubeadm migration, which stops servers."""
    return (SECRET,) if topology.kubeadm else ()


def provider(
    name: str, settings: OpenStackSettings, config: pulumi.Config, parent: pulumi.Resource
) -> pulumi.ProviderResource:
    """Return the provider that ``parent`` has inherited, or create one."""
    if inherited := provider_of(parent, PROVIDER_PACKAGE):
        return inherited
    secret = config.require_secret(SECRET)
    user, project, domain = _asking(settings)
    return openstack.Provider(
        name,
        auth_url=settings.auth_url,
        region=settings.region,
        insecure=settings.insecure,
        application_credential_id=settings.application_credential,
        application_credential_secret=None if user else secret,
        user_name=user,
        password=secret if user else None,
        tenant_name=project,
        user_domain_name=domain,
        project_domain_name=domain,
        opts=pulumi.ResourceOptions(parent=parent),
    )


def cloud(topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
    """Return where the machines of a kubeadm cluster may be servers, and who asks, a secret; None without them."""
    if topology.kubeadm is None:
        return None
    settings = settings_of(topology)
    known = {
        "auth_url": settings.auth_url,
        "region": settings.region,
        "insecure": settings.insecure,
        "subnet": settings.network.subnet if settings.network else "",
        "ports": {str(node.address): port for node in topology.nodes if (port := server_of(node).port)},
        "pool": settings.load_balancer_pool or "",
    }

    def written(secret: str) -> str:
        return json.dumps({**known, "auth": _auth(settings, secret)})

    return config.require_secret(SECRET).apply(written)


def _auth(settings: OpenStackSettings, secret: str) -> Mapping[str, object]:
    """Return what the identity service takes."""
    user = settings.user
    if user is None:
        credential = {"id": settings.application_credential, "secret": secret}
        return {"identity": {"methods": ["application_credential"], "application_credential": credential}}
    domain = {"name": user.domain}
    password = {"user": {"name": user.name, "domain": domain, "password": secret}}
    scope = {"project": {"name": user.project, "domain": domain}}
    return {"identity": {"methods": ["password"], "password": password}, "scope": scope}


def _asking(settings: OpenStackSettings) -> tuple[str, str, str] | tuple[None, None, None]:
    """The user, its project and the domain of both; nobody where an application credential asks."""
    user = settings.user
    return (user.name, user.project, user.domain) if user else (None, None, None)


def settings_of(topology: Topology) -> OpenStackSettings:
    """The settings of the platform."""
    assert isinstance(topology.platform, OpenStackSettings)  # noqa: S101 - PLATFORMS has chosen this module by its kind
    return topology.platform


def server_of(node: Node) -> OpenStackNode:
    """The node as this platform has it."""
    assert isinstance(node, OpenStackNode)  # noqa: S101 - the topology gives every platform its own nodes
    return node

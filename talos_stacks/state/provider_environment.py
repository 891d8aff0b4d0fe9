"""The environment variables with which a shell could send a platform's provider to another server or account.

Each function takes a provider's inputs, and returns each variable with the value that they imply, or None if it must
not be set.
"""

from collections.abc import Mapping
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex

Expected = Mapping[str, str | None]

SCALEWAY_API = "https://api.scaleway.com"
_OPENSTACK_FORBIDDEN = """
    CLOUD CLIENT_CONFIG_FILE TOKEN AUTH_TOKEN PASSWORD USER_ID PROJECT_ID TENANT_ID DOMAIN_ID DOMAIN_NAME DEFAULT_DOMAIN
    USER_DOMAIN_ID PROJECT_DOMAIN_ID APPLICATION_CREDENTIAL_NAME APPLICATION_CREDENTIAL_SECRET SYSTEM_SCOPE CACERT CERT
    KEY ENDPOINT_TYPE SWAUTH DELAYED_AUTH ALLOW_REAUTH IMAGE_ID IMAGE_NAME FLAVOR_ID FLAVOR_NAME POOL_NAME
"""
"""``OS_*`` variables from which the provider or its client library fills in missing arguments.

With ``OS_CLOUD`` set, the provider reads clouds.yaml and ignores its arguments. Otherwise it reads no file."""
_SCALEWAY_FORBIDDEN = """
    SCW_ACCESS_KEY SCW_SECRET_KEY SCW_TOKEN SCW_INSECURE SCW_TLSVERIFY SCW_PROFILE SCW_CONFIG_PATH
    SCW_DEFAULT_ORGANIZATION_ID SCW_ORGANIZATION SCW_S3_USE_PATH_STYLE SCALEWAY_ACCESS_KEY SCALEWAY_TOKEN
    SCALEWAY_ORGANIZATION
"""
"""Variables that override the provider's arguments, including their legacy names."""


def proxmox_environment(inputs: Mapping[str, Any]) -> Expected:
    unset = ("API_TOKEN", "USERNAME", "PASSWORD", "AUTH_TICKET", "CSRF_PREVENTION_TOKEN", "OTP")
    return {
        "PROXMOX_VE_ENDPOINT": inputs.get("endpoint"),
        "PROXMOX_VE_INSECURE": str(inputs.get("insecure", False)).lower(),
        **{f"PROXMOX_VE_{name}": None for name in unset},
    }


def openstack_environment(inputs: Mapping[str, Any]) -> Expected:
    return {
        "OS_AUTH_URL": inputs.get("authUrl"),
        "OS_REGION_NAME": inputs.get("region"),
        "OS_INSECURE": str(inputs.get("insecure", False)).lower(),
        "OS_IDENTITY_API_VERSION": "3",
        "OS_APPLICATION_CREDENTIAL_ID": inputs.get("applicationCredentialId"),
        "OS_USERNAME": inputs.get("userName"),
        "OS_USER_DOMAIN_NAME": inputs.get("userDomainName"),
        "OS_PROJECT_NAME": inputs.get("tenantName"),
        "OS_TENANT_NAME": inputs.get("tenantName"),
        "OS_PROJECT_DOMAIN_NAME": inputs.get("userDomainName"),
        **{f"OS_{name}": None for name in _OPENSTACK_FORBIDDEN.split()},
    }


def scaleway_environment(inputs: Mapping[str, Any]) -> Expected:
    region = inputs.get("region", "")
    storage = ("SCW_S3_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3")
    return {
        "SCW_API_URL": SCALEWAY_API,
        "SCW_DEFAULT_PROJECT_ID": inputs.get("projectId"),
        "SCW_DEFAULT_ZONE": inputs.get("zone"),
        **dict.fromkeys(("SCW_DEFAULT_REGION", "SCW_REGION", "SCALEWAY_REGION"), region),
        **dict.fromkeys(storage, scaleway_storage_url(region)),
        **dict.fromkeys(_SCALEWAY_FORBIDDEN.split()),
    }


def scaleway_storage_url(region: str) -> str:
    return f"https://s3.{region}.scw.cloud"


_ENVIRONMENTS = {"proxmoxve": proxmox_environment, "openstack": openstack_environment, "scaleway": scaleway_environment}


def has_provider_variable(environment: Mapping[str, str]) -> bool:
    return any(environment.get(name) for expected in _ENVIRONMENTS.values() for name in expected({}))


def conflicting_variables(expected: Expected, environment: Mapping[str, str]) -> list[str]:
    return [name for name, value in expected.items() if environment.get(name, "") not in ("", value)]


def conflicts_with_state(state: StateIndex, environment: Mapping[str, str]) -> list[str]:
    """Return the variables that contradict a platform's provider in the state, unless it is the user's own."""
    names = set()
    for item in state:
        expected = _ENVIRONMENTS.get(item.type.removeprefix(tokens.PROVIDER_PREFIX))
        if expected and (item.is_within(tokens.CLUSTER) or item.is_within(tokens.FOUNDATION)):
            names.update(conflicting_variables(expected(item.inputs), environment))
    return sorted(names)

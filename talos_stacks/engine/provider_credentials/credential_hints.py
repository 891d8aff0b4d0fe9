"""Say which credential a platform's provider has failed with. Its error has only text."""

import re

MANUAL = "docs/how-to/credentials.md"
REPLACE_HINT = "correct that on the platform, or set another credential with `talos-stacks pulumi config set --secret`"
_REJECTIONS = {
    "proxmoxApiToken": re.compile("received an HTTP 401 response"),
    "openstackSecret": re.compile("but got 401 instead|Could not find Application Credential"),
    "scalewaySecretKey": re.compile("scaleway-sdk-go: denied authentication"),
}


def credential_hints(*errors: str) -> list[str]:
    """Return what to do, if one of the errors says that the platform has rejected a login."""
    return [
        f"the platform rejects {name}, which may have expired; replace it with"
        f" `talos-stacks pulumi config set --secret {name}`, and run the same command again ({MANUAL})"
        for name, rejection in _REJECTIONS.items()
        if any(map(rejection.search, errors))
    ]

"""Read the events of an object."""

import re

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.objects import Object

_SANDBOX = re.compile(r'Failed to create pod sandbox: rpc error: .*? for sandbox "[0-9a-f]+": ')
"""What precedes the error of a CNI. It would fill all the room that a message has."""


async def last_warning(client: Client, obj: Object) -> str:
    """Return the reason and the message of the latest warning, or an empty string. Raises KubernetesError."""
    metadata = obj["metadata"]
    path = f"/api/v1/namespaces/{metadata.get('namespace', 'default')}/events"
    # The kubelet records the events of a static pod under its own UID, which the mirror pod has in this annotation.
    uid = (metadata.get("annotations") or {}).get("kubernetes.io/config.mirror") or metadata.get("uid")
    events = (await client.get(path, fieldSelector=f"involvedObject.uid={uid},type=Warning"))["items"]
    latest = max(events, key=lambda event: event.get("lastTimestamp") or event.get("eventTime") or "", default=None)
    return f"{latest.get('reason')}: {_SANDBOX.sub('', str(latest.get('message')))}" if latest else ""

"""Publish the CAs that the API server trusts, as Kubernetes's ``clusterauthenticationtrust`` controller does."""

import re

from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import decode_ca
from talos_stacks.simulator.machine.mini_apiserver.objects import CONFIG_MAP, Object, Objects

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


async def publish_cas(session: BootContext, objects: Objects) -> None:
    """Add the node's client CAs and aggregator CA to those that are already published. Raises EtcdError."""
    required = {
        "client-ca-file": session.settings.accepted_kubernetes_cas,
        "requestheader-client-ca-file": decode_ca(session.settings.cluster.get("aggregatorCA")).crt,
    }

    def combine(stored: Object) -> Object:
        data = dict(stored.get("data", {}))
        for key, pem in required.items():
            certificates = _CERTIFICATE.findall(data.get(key, "") + pem.decode())
            data[key] = "".join(f"{certificate}\n" for certificate in dict.fromkeys(certificates))
        return {"metadata": {}, "data": data}

    await objects.write(CONFIG_MAP, "kube-system", "extension-apiserver-authentication", combine)

"""A topology with BMCs."""

from tests.e2e.support.small import small_cluster

SECRETS = {"bmcUsername": "operator", "bmcPassword": "pä55 word"}


def cluster_with(bmc, **network):
    """Return a raw bare-metal cluster whose worker has a BMC."""
    cluster = small_cluster("bare-metal")
    cluster["network"] |= network
    cluster["nodes"][1]["bmc"] = {"url": "https://10.0.0.31", **bmc}
    return cluster

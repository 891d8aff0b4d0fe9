"""kube-proxy, CoreDNS and the CNI: they run in the cluster already, and Talos leaves them as they are."""

from talos_stacks.migration.kubeadm.cni import cni
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, Transcript
from talos_stacks.migration.kubeadm.kube_proxy import kube_proxy
from talos_stacks.migration.kubeadm.objects import COREFILE
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.migration.yaml_writer import Noted

_COREFILE = """.:53 {
    errors
    health {
       lameduck 5s
    }
    ready
    kubernetes DOMAIN in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    prometheus :9153
    forward . /etc/resolv.conf {
       max_concurrent 1000
    }
    cache 30 {
       disable success DOMAIN
       disable denial DOMAIN
    }
    loop
    reload
    loadbalance
}"""
"""What kubeadm writes (its phase addons/dns); before 1.32 without the lines that disable a part of the cache."""


def addons(existing: Existing, out: Transcript) -> None:
    """Keep Talos's own away where the cluster has them."""
    network = out.stack.setdefault("network", {})
    network["cni"] = Noted("none", ("The CNI that runs stays; Talos installs none beside it.",))
    stays = "kubeadm's stays as it is, where there is one. To let Talos run it, delete its DaemonSet first."
    network["kubeProxy"] = Noted(False, (stays,))
    cni(existing, out)
    kube_proxy(existing, out)
    _dns(existing, out)


def _dns(existing: Existing, out: Transcript) -> None:
    """Leave CoreDNS to Talos only where it is as kubeadm made it: its next upgrade would write another Corefile."""
    given, found = existing.configuration, existing.one(COREFILE)
    place = found.place() if found else given.place("dns")
    if not given.has_dns:
        place = given.place("dns", "disabled")
    elif found and _words(found.value["text"]) in _own_corefiles(given.dns_domain):
        out.change(place, "", "CoreDNS stays as it is until you hand it over to Talos (docs/kubeadm.md, Afterwards)")
        return
    note = "The cluster's DNS stays as it is: Talos would write its own Corefile when it upgrades Kubernetes."
    out.patch(CONTROL_PLANES, ("cluster", "coreDNS", "disabled"), True, note)
    why = "was not handed in, and may be none of kubeadm's"
    if found or not given.has_dns:
        why = "is none of kubeadm's"
    out.change(place, "", f"the Corefile {why}: CoreDNS stays yours, to be upgraded by you (cluster.coreDNS.disabled)")


def _own_corefiles(domain: str) -> tuple[list[str], ...]:
    text = _COREFILE.replace("DOMAIN", domain)
    older = [line for line in text.replace("cache 30 {", "cache 30").splitlines() if "disable" not in line]
    del older[older.index("    cache 30") + 1]  # the brace that closed it
    return _words(text), _words("\n".join(older))


def _words(text: str) -> list[str]:
    return text.split()

"""Convert the settings for kube-proxy, CoreDNS and the CNI. They already run, and Talos must leave them unchanged."""

from talos_stacks.migration.kubeadm.cni import convert_cni
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder
from talos_stacks.migration.kubeadm.kube_proxy import convert_kube_proxy
from talos_stacks.migration.kubeadm.objects import COREFILE
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented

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
"""The Corefile from kubeadm's phase addons/dns. Before 1.32 it has no ``disable`` lines."""


def convert_addons(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Disable Talos's own add-ons where the cluster already has them."""
    network = out.stack.setdefault("network", {})
    network["cni"] = Commented("none", ("The existing CNI stays. Talos does not install another.",))
    note = "kubeadm's kube-proxy, if any, stays unchanged. To let Talos manage it, delete its DaemonSet first."
    network["kubeProxy"] = Commented(False, (note, "Services are then not updated until `up` has run with `true`."))
    convert_cni(existing, out)
    convert_kube_proxy(existing, out)
    _convert_dns(existing, out)


def _convert_dns(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Let Talos manage CoreDNS only if the Corefile is kubeadm's default, because a Kubernetes upgrade replaces it."""
    config, corefile = existing.configuration, existing.first(COREFILE)
    location = corefile.location() if corefile else config.location("dns")
    if not config.has_dns:
        location = config.location("dns", "disabled")
    elif corefile and corefile.value["text"].split() in _default_corefiles(config.dns_domain):
        out.change(
            location,
            "",
            "CoreDNS stays unchanged until you hand it over to Talos (docs/how-to/migrate-from-kubeadm.md#afterward)",
        )
        return
    note = "The existing CoreDNS stays. Otherwise Talos would replace the Corefile when it upgrades Kubernetes."
    out.patch(CONTROL_PLANES, ("cluster", "coreDNS", "disabled"), True, note)
    why = "was not provided and may be customized"
    if corefile or not config.has_dns:
        why = "is not kubeadm's default"
    out.change(location, "", f"the Corefile {why}, so you must upgrade CoreDNS yourself (cluster.coreDNS.disabled)")


def _default_corefiles(domain: str) -> tuple[list[str], ...]:
    text = _COREFILE.replace("DOMAIN", domain)
    older = [line for line in text.replace("cache 30 {", "cache 30").splitlines() if "disable" not in line]
    del older[older.index("    cache 30") + 1]  # the closing brace
    return text.split(), "\n".join(older).split()

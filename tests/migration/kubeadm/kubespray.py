"""A cluster with the defaults of Kubespray, from its kubeadm-config template, and with stacked etcd."""

from typing import Any

from tests.migration.kubeadm.clusters import arguments

SCHEDULER_FILE = "/etc/kubernetes/kubescheduler-config.yaml"
SCHEDULER_CONFIGURATION = {"kind": "KubeSchedulerConfiguration", "leaderElection": {"leaseDuration": "15s"}}


def cluster_configuration(endpoint: str, *sans: str) -> dict[str, Any]:
    """Return the ClusterConfiguration on Debian with Calico."""
    return {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "ClusterConfiguration",
        "clusterName": "cluster.local",
        "kubernetesVersion": "v1.34.3",
        "controlPlaneEndpoint": endpoint,
        "certificatesDir": "/etc/kubernetes/ssl",
        "encryptionAlgorithm": "RSA-2048",
        "networking": {"dnsDomain": "cluster.local", "serviceSubnet": "10.233.0.0/18", "podSubnet": "10.233.64.0/18"},
        "dns": {"disabled": True},
        "etcd": {
            "local": {
                "imageRepository": "quay.io/coreos",
                "imageTag": "v3.6.5",
                "dataDir": "/var/lib/etcd",
                "extraArgs": arguments(
                    metrics="basic",
                    election_timeout="5000",
                    heartbeat_interval="250",
                    auto_compaction_retention="8",
                    snapshot_count="100000",
                    quota_backend_bytes="2147483648",
                    max_request_bytes="1572864",
                    log_level="info",
                ),
            }
        },
        "apiServer": {
            "extraArgs": arguments(
                etcd_compaction_interval="5m0s",
                default_not_ready_toleration_seconds="300",
                default_unreachable_toleration_seconds="300",
                anonymous_auth="True",
                authorization_mode="Node,RBAC",
                bind_address="::",
                endpoint_reconciler_type="lease",
                service_node_port_range="30000-32767",
                service_cluster_ip_range="10.233.0.0/18",
                kubelet_preferred_address_types="InternalDNS,InternalIP,Hostname,ExternalDNS,ExternalIP",
                profiling="False",
                request_timeout="1m0s",
                enable_aggregator_routing="False",
                service_account_lookup="True",
                storage_backend="etcd3",
                allow_privileged="true",
                event_ttl="1h0m0s",
            ),
            "extraVolumes": [_volume("usr-share-ca-certificates", "/usr/share/ca-certificates")],
            "certSANs": ["kubernetes", "kubernetes.default.svc", "10.233.0.1", "localhost", "127.0.0.1", "::1", *sans],
        },
        "controllerManager": {
            "extraArgs": arguments(
                node_monitor_grace_period="40s",
                node_monitor_period="5s",
                cluster_cidr="10.233.64.0/18",
                service_cluster_ip_range="10.233.0.0/18",
                allocate_node_cidrs="false",
                profiling="False",
                terminated_pod_gc_threshold="12500",
                bind_address="::",
                leader_elect_lease_duration="15s",
                leader_elect_renew_deadline="10s",
                configure_cloud_routes="false",
                flex_volume_plugin_dir="/usr/libexec/kubernetes/kubelet-plugins/volume/exec",
            )
        },
        "scheduler": {
            "extraArgs": arguments(bind_address="::", config=SCHEDULER_FILE, profiling="False"),
            "extraVolumes": [_volume("kubescheduler-config", SCHEDULER_FILE)],
        },
    }


def systemd_etcd(address: str) -> dict[str, Any]:
    """Return the ``etcd`` section for Kubespray's default etcd."""
    files = {"caFile": "ca.pem", "certFile": "node-cp-1.pem", "keyFile": "node-cp-1-key.pem"}
    paths = {field: f"/etc/ssl/etcd/ssl/{name}" for field, name in files.items()}
    return {"external": {"endpoints": [f"https://{address}:2379"], **paths}}


def _volume(name: str, path: str) -> dict[str, Any]:
    return {"name": name, "hostPath": path, "mountPath": path, "readOnly": True}

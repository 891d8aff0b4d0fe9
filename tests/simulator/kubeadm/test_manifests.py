"""A static pod's arguments are adapted to a machine that shares its network and file system with others."""

from pathlib import Path

from talos_stacks.simulator.kubeadm.control_plane import read

API_SERVER = """\
apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.35.4
    command:
    - kube-apiserver
    - --advertise-address=10.0.0.11
    - --etcd-servers=https://127.0.0.1:2379
    - --service-account-issuer=https://one.example.com
    - --service-account-issuer=https://two.example.com
    - --tls-cert-file=/etc/kubernetes/pki/apiserver.crt
    - --audit-policy-file=/audit/policy.yaml
    volumeMounts:
    - {mountPath: /etc/kubernetes/pki, name: k8s-certs}
    - {mountPath: /audit, name: audit}
  volumes:
  - {name: k8s-certs, hostPath: {path: /etc/kubernetes/pki, type: DirectoryOrCreate}}
  - {name: audit, hostPath: {path: /srv/audit, type: Directory}}
"""
ETCD = """\
apiVersion: v1
kind: Pod
metadata: {name: etcd}
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.6-0
    command:
    - etcd
    - --initial-cluster=old-1=https://10.0.0.11:2380
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.11:2379
    - --data-dir=/var/lib/etcd
    volumeMounts: [{mountPath: /var/lib/etcd, name: etcd-data}]
  volumes: [{name: etcd-data, hostPath: {path: /var/lib/etcd}}]
"""


def test_arguments_use_the_machines_address_and_root(tmp_path: Path) -> None:
    folder = tmp_path / "etc/kubernetes/manifests"
    folder.mkdir(parents=True)
    (folder / "kube-apiserver.yaml").write_text(API_SERVER)
    (folder / "etcd.yaml").write_text(ETCD)
    pods = read(tmp_path)
    assert [*pods["kube-apiserver"].arguments(tmp_path, "10.0.0.11")] == [
        ("advertise-address", "10.0.0.11"),
        ("etcd-servers", "https://10.0.0.11:2379"),
        ("service-account-issuer", "https://one.example.com"),
        ("service-account-issuer", "https://two.example.com"),
        ("tls-cert-file", f"{tmp_path}/etc/kubernetes/pki/apiserver.crt"),
        ("audit-policy-file", f"{tmp_path}/srv/audit/policy.yaml"),
        ("bind-address", "10.0.0.11"),
    ]
    assert dict(pods["etcd"].arguments(tmp_path, "10.0.0.11")) == {
        "initial-cluster": "old-1=https://10.0.0.11:2380",
        "listen-client-urls": "https://10.0.0.11:2379",
        "data-dir": f"{tmp_path}/var/lib/etcd",
    }

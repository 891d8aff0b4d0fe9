version: v1alpha1
debug: false
persist: true
machine:
    type: controlplane
    token: <trustdinfo.token>
    ca:
        crt: <certs.os.crt>
        key: <certs.os.key>
    certSANs:
        - 10.30.0.31
    kubelet:
        image: ghcr.io/siderolabs/kubelet:v1.35.4
        defaultRuntimeSeccompProfileEnabled: true
        nodeIP:
            validSubnets:
                - 10.30.0.0/24
        disableManifestsDirectory: true
    network:
        interfaces:
            - interface: eth0
              addresses:
                - 10.30.0.31/24
              routes:
                - network: 0.0.0.0/0
                  gateway: 10.30.0.1
              dhcp: false
        nameservers:
            - 10.30.0.1
    install:
        disk: /dev/vda
        image: factory.talos.dev/openstack-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.15.0
        wipe: false
        grubUseUKICmdline: true
    features:
        diskQuotaSupport: true
        kubePrism:
            enabled: true
            port: 7445
        hostDNS:
            enabled: true
            forwardKubeDNSToHost: true
    nodeLabels:
        node.kubernetes.io/exclude-from-external-load-balancers: ""
cluster:
    id: <cluster.id>
    secret: <cluster.secret>
    controlPlane:
        endpoint: https://k8s.example.net:6443
    clusterName: takeover
    network:
        cni:
            name: none
        dnsDomain: cluster.local
        podSubnets:
            - 10.244.0.0/16
        serviceSubnets:
            - 10.96.0.0/12
    token: <secrets.bootstraptoken>
    ca:
        crt: <certs.k8s.crt>
        key: <certs.k8s.key>
    aggregatorCA:
        crt: <certs.k8saggregator.crt>
        key: <certs.k8saggregator.key>
    serviceAccount:
        key: <certs.k8sserviceaccount.key>
    apiServer:
        image: registry.k8s.io/kube-apiserver:v1.35.4
        extraArgs:
            api-audiences: https://kubernetes.default.svc.cluster.local
            service-account-issuer: https://kubernetes.default.svc.cluster.local
        certSANs:
            - k8s.example.net
            - 10.30.0.5
            - 127.0.0.1
            - localhost
        auditPolicy:
            apiVersion: audit.k8s.io/v1
            kind: Policy
            rules:
                - level: Metadata
    controllerManager:
        image: registry.k8s.io/kube-controller-manager:v1.35.4
    proxy:
        disabled: true
        image: registry.k8s.io/kube-proxy:v1.35.4
    scheduler:
        image: registry.k8s.io/kube-scheduler:v1.35.4
    discovery:
        enabled: true
        registries:
            kubernetes:
                disabled: true
            service: {}
    etcd:
        ca:
            crt: <certs.etcd.crt>
            key: <certs.etcd.key>
        advertisedSubnets:
            - 10.30.0.31/32
    coreDNS:
        disabled: true
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: takeover-controlplane-01
---
apiVersion: v1alpha1
kind: KubeEtcdEncryptionConfig
config:
    resources:
        - providers:
            - identity: {}
            - secretbox:
                keys:
                    - name: key2
                      secret: <secrets.secretboxencryptionsecret>
          resources:
            - secrets

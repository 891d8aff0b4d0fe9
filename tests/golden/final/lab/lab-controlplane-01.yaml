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
        - 127.0.10.11
    kubelet:
        image: ghcr.io/siderolabs/kubelet:v1.36.2
        defaultRuntimeSeccompProfileEnabled: true
        nodeIP:
            validSubnets:
                - 127.0.10.0/24
                - '!127.0.10.5/32'
        disableManifestsDirectory: true
    network:
        interfaces:
            - interface: eth0
              addresses:
                - 127.0.10.11/24
              dhcp: false
              vip:
                ip: 127.0.10.5
    install:
        disk: /dev/sda
        diskSelector:
            busPath: /pci0000:00/0000:00:05.0/virtio2
        image: 127.0.10.2:8443/metal-installer/613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245:v1.13.9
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
        endpoint: https://127.0.10.5:6443
    clusterName: lab
    network:
        cni:
            name: flannel
        dnsDomain: cluster.local
        podSubnets:
            - 10.244.0.0/16
        serviceSubnets:
            - 10.96.0.0/12
    token: <secrets.bootstraptoken>
    secretboxEncryptionSecret: <secrets.secretboxencryptionsecret>
    ca:
        crt: <certs.k8s.crt>
        key: <certs.k8s.key>
    aggregatorCA:
        crt: <certs.k8saggregator.crt>
        key: <certs.k8saggregator.key>
    serviceAccount:
        key: <certs.k8sserviceaccount.key>
    apiServer:
        image: registry.k8s.io/kube-apiserver:v1.36.2
        certSANs:
            - 127.0.10.5
        admissionControl:
            - name: PodSecurity
              configuration:
                apiVersion: pod-security.admission.config.k8s.io/v1alpha1
                defaults:
                    audit: restricted
                    audit-version: latest
                    enforce: baseline
                    enforce-version: latest
                    warn: restricted
                    warn-version: latest
                exemptions:
                    namespaces:
                        - kube-system
                    runtimeClasses: []
                    usernames: []
                kind: PodSecurityConfiguration
        auditPolicy:
            apiVersion: audit.k8s.io/v1
            kind: Policy
            rules:
                - level: Metadata
    controllerManager:
        image: registry.k8s.io/kube-controller-manager:v1.36.2
    proxy:
        disabled: false
        image: registry.k8s.io/kube-proxy:v1.36.2
    scheduler:
        image: registry.k8s.io/kube-scheduler:v1.36.2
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
            - 127.0.10.0/24
            - '!127.0.10.5/32'
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: lab-controlplane-01

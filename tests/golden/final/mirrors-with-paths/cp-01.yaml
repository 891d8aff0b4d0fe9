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
        - 192.168.1.121
    kubelet:
        image: ghcr.io/siderolabs/kubelet:v1.36.2
        defaultRuntimeSeccompProfileEnabled: true
        nodeIP:
            validSubnets:
                - 192.168.1.0/24
                - '!192.168.1.120/32'
        disableManifestsDirectory: true
    network:
        interfaces:
            - interface: eth0
              addresses:
                - 192.168.1.121/24
              routes:
                - network: 0.0.0.0/0
                  gateway: 192.168.1.1
              dhcp: false
              vip:
                ip: 192.168.1.120
    install:
        disk: /dev/sda
        image: factory.talos.dev/nocloud-installer/ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515:v1.13.9
        wipe: false
        grubUseUKICmdline: true
    registries:
        mirrors:
            docker.io:
                endpoints:
                    - https://mirror.example.internal/v2/hub
                    - https://other.example.internal/repository/hub/v2
                overridePath: true
            ghcr.io:
                endpoints:
                    - https://ghcr.example.internal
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
        endpoint: https://192.168.1.120:6443
    clusterName: demo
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
            - 192.168.1.120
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
            - 192.168.1.121/32
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: cp-01

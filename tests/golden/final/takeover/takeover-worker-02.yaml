version: v1alpha1
debug: false
persist: true
machine:
    type: worker
    token: <trustdinfo.token>
    ca:
        crt: <certs.os.crt>
        key: ""
    certSANs:
        - 10.30.0.22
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
                - 10.30.0.22/24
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
cluster:
    id: <cluster.id>
    secret: <cluster.secret>
    controlPlane:
        endpoint: https://k8s.example.net:6443
    clusterName: takeover
    network:
        dnsDomain: cluster.local
        podSubnets:
            - 10.244.0.0/16
        serviceSubnets:
            - 10.96.0.0/12
    token: <secrets.bootstraptoken>
    ca:
        crt: <certs.k8s.crt>
        key: ""
    discovery:
        enabled: true
        registries:
            kubernetes:
                disabled: true
            service: {}
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: takeover-worker-02

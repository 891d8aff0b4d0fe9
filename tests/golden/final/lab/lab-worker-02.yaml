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
        - 127.0.10.22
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
                - 127.0.10.22/24
              dhcp: false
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
cluster:
    id: <cluster.id>
    secret: <cluster.secret>
    controlPlane:
        endpoint: https://127.0.10.5:6443
    clusterName: lab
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
hostname: lab-worker-02

# What `topf render` wrote for projects of topf.yaml, with markers for the machine secrets.
# The program was topf 0.5.0-rc.1 with Talos's library 1.13.9. For Talos 1.14, it had the library 1.14.1, and the
# installer patch of topf's later commit 4729f2ab.
nodes_from_a_program_and_patches_behind_symlinks:
  cp-1.yaml: |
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
            - first.example.net
            - second.example.net
            - third.example.net
            - fourth.example.net
            - fifth.example.net
        kubelet:
            image: ghcr.io/siderolabs/kubelet:v1.33.1
            defaultRuntimeSeccompProfileEnabled: true
            disableManifestsDirectory: true
        install:
            diskSelector:
                serial: S1
            image: factory.talos.dev/metal-installer-secureboot/ab1024449cff00f2e27caee13298635e8fd178c6079d4de34a9370a55a54b938:v1.13.9
            wipe: false
            grubUseUKICmdline: true
        env:
            MOTTO: hush-motto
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
            endpoint: https://10.1.0.11:6443
        clusterName: prod
        network:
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
            image: registry.k8s.io/kube-apiserver:v1.33.1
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
            image: registry.k8s.io/kube-controller-manager:v1.33.1
        proxy:
            image: registry.k8s.io/kube-proxy:v1.33.1
        scheduler:
            image: registry.k8s.io/kube-scheduler:v1.33.1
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
    ---
    apiVersion: v1alpha1
    kind: HostnameConfig
    auto: "off"
    hostname: cp-1
  worker-1.yaml: |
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
            - first.example.net
            - second.example.net
            - third.example.net
            - fourth.example.net
            - fifth.example.net
        kubelet:
            image: ghcr.io/siderolabs/kubelet:v1.33.1
            defaultRuntimeSeccompProfileEnabled: true
            disableManifestsDirectory: true
        install:
            diskSelector:
                serial: S1
            image: factory.talos.dev/metal-installer-secureboot/ab1024449cff00f2e27caee13298635e8fd178c6079d4de34a9370a55a54b938:v1.13.7
            wipe: false
            grubUseUKICmdline: true
        env:
            MOTTO: hush-motto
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
            endpoint: https://10.1.0.11:6443
        clusterName: prod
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
    hostname: worker-1
  worker-10.yaml: |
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
            - first.example.net
            - second.example.net
            - third.example.net
            - fourth.example.net
            - fifth.example.net
        kubelet:
            image: ghcr.io/siderolabs/kubelet:v1.33.1
            defaultRuntimeSeccompProfileEnabled: true
            disableManifestsDirectory: true
        install:
            diskSelector:
                serial: S1
            image: factory.talos.dev/metal-installer-secureboot/ab1024449cff00f2e27caee13298635e8fd178c6079d4de34a9370a55a54b938:v1.13.9
            wipe: false
            grubUseUKICmdline: true
        env:
            MOTTO: hush-motto
        sysctls:
            vm.swappiness: "60"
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
            endpoint: https://10.1.0.11:6443
        clusterName: prod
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
    hostname: worker-10
an_older_talos_with_pods_on_its_control_plane:
  worker-1.yaml: |
    version: v1alpha1
    debug: false
    persist: true
    machine:
        type: worker
        token: <trustdinfo.token>
        ca:
            crt: <certs.os.crt>
            key: ""
        certSANs: []
        kubelet:
            image: ghcr.io/siderolabs/kubelet:v1.33.1
            defaultRuntimeSeccompProfileEnabled: true
            disableManifestsDirectory: true
        network:
            hostname: worker-1
        install:
            diskSelector:
                serial: S1
            image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.11.6
            wipe: false
        features:
            rbac: true
            stableHostname: true
            apidCheckExtKeyUsage: true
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
            endpoint: https://10.1.0.11:6443
        clusterName: prod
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
only_documents_of_talos_114:
  worker-3.yaml: |
    version: v1alpha1
    debug: false
    persist: true
    machine:
        type: worker
        token: <trustdinfo.token>
        ca:
            crt: <certs.os.crt>
            key: ""
        certSANs: []
        features:
            diskQuotaSupport: true
    cluster:
        token: <secrets.bootstraptoken>
    ---
    apiVersion: v1alpha1
    kind: DiscoveryServiceConfig
    name: default
    endpoint: https://discovery.talos.dev/
    ---
    apiVersion: v1alpha1
    kind: DiscoveryIdentityConfig
    clusterID: <cluster.id>
    clusterSecret: <cluster.secret>
    ---
    apiVersion: v1alpha1
    kind: ResolverConfig
    nameservers:
        - address: 10.1.0.1
    searchDomains:
        disableDefault: true
    hostDNS:
        enabled: true
        forwardKubeDNSToHost: true
    ---
    apiVersion: v1alpha1
    kind: VolumeConfig
    name: EPHEMERAL
    mount:
        secure: true
    ---
    apiVersion: v1alpha1
    kind: FilesystemTrimConfig
    interval: 168h0m0s
    ---
    apiVersion: v1alpha1
    kind: SecurityProfileConfig
    workloadIsolation: true
    ---
    apiVersion: v1alpha1
    kind: HostnameConfig
    auto: 'off'
    hostname: worker-3
    ---
    apiVersion: v1alpha1
    kind: KubeClusterConfig
    clusterName: prod
    endpoint: https://10.1.0.10:6443
    ---
    apiVersion: v1alpha1
    kind: KubeNodeConfig
    nodeIP:
        validSubnets:
            - 10.1.0.0/24
    labels:
        example.net/host: worker-3
    ---
    apiVersion: v1alpha1
    kind: KubeletConfig
    image: ghcr.io/siderolabs/kubelet:v1.33.1
    config:
        maxPods: 150
    defaultRuntimeSeccompProfileEnabled: true
    ---
    apiVersion: v1alpha1
    kind: KubeNetworkConfig
    dnsDomain: cluster.local
    podSubnets:
        - 10.42.0.0/16
    serviceSubnets:
        - 10.43.0.0/16
    ---
    apiVersion: v1alpha1
    kind: KubeAPIServerCAConfig
    acceptedCAs:
        - |
          <certificate>
    ---
    apiVersion: v1alpha1
    kind: KubePrismConfig
    port: 7445
    ---
    apiVersion: v1alpha1
    kind: UnattendedInstallConfig
    installer:
        image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.14.1
    provisioning:
        diskSelector:
            match: disk.serial == "S1"
        wipe: false
    ---
    apiVersion: v1alpha1
    kind: TimeSyncConfig
    ntp:
        servers:
            - time.example.net
    ---
    apiVersion: v1alpha1
    kind: LinkAliasConfig
    name: uplink
    selector:
        match: mac(link.permanent_addr) == "02:00:00:00:23:0a"
    ---
    apiVersion: v1alpha1
    kind: BondConfig
    name: bond0
    links:
        - uplink
    bondMode: active-backup
    addresses:
        - address: 10.1.0.23/24
    routes:
        - gateway: 10.1.0.1
    ---
    apiVersion: v1alpha1
    kind: VLANConfig
    name: bond0.30
    vlanID: 30
    parent: bond0
    addresses:
        - address: 10.30.0.23/24
    ---
    apiVersion: v1alpha1
    kind: SysctlConfig
    params:
        vm.swappiness: "60"
    ---
    apiVersion: v1alpha1
    kind: KernelModuleConfig
    name: nbd
    ---
    apiVersion: v1alpha1
    kind: EtcFileConfig
    name: nfsmount.conf
    mode: 0o644
    contents: |
        [ NFSMount_Global_Options ]

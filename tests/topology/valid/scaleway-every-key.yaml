config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 172.16.20.0/24, gateway: 172.16.20.2}
    platform:
      kind: scaleway
      project: 2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40
      zone: nl-ams-2
      privateNetwork: 6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01
      gateway: {address: 203.0.113.10, type: VPC-GW-M, id: 7a1e4c92-3b5d-4f60-8c27-d9e0b1f2a354}
      talosApi: {open: true}
      loadBalancer: LB-S
      placementGroups: {controlplane: optional, worker: enforced}
      rootVolume: {size: 30, type: sbs_volume}
      imageBucket: demo-talos
      bootImage: nocloud
      kubernetesApi: { open: true }
    firewall: {talosApi: 198.51.100.7/32, kubernetesApi: 198.51.100.7/32}
    nodes:
    - {name: cp-01, role: controlplane, address: 172.16.20.11, type: PRO2-XXS}
    - name: worker-01
      role: worker
      address: 172.16.20.21
      type: PRO2-XS
      rootVolume: {size: 40, type: sbs_volume}
      ephemeral: {size: 100, iops: 15000}
      volumes:
        data: {size: 200, iops: 5000, filesystem: ext4}
        logs: {size: 50}
    endpoint: https://k8s.example.net:6443
    apiServer:
      loadBalancers: [172.16.20.5, 203.0.113.20]

config:
  talos-stacks:cluster:
    name: demo
    versions: default
    network: {nodes: 10.20.0.0/24, gateway: 10.20.0.1, vip: 10.20.0.5}
    platform:
      kind: openstack
      authUrl: https://cloud.example.net:5000/v3
      region: RegionOne
      user: {name: talos, project: prod, domain: corp}
      insecure: true
      network: {id: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11, subnet: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c12}
      imageFormat: raw
      availabilityZone: az1
      serverGroups: {controlplane: soft-anti-affinity, worker: anti-affinity}
      bootVolume: {size: 20}
      securityGroups: [6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c13]
      loadBalancer: true
      routesPods: true
      floatingAddress: 203.0.113.10
    waivers: [{check: open-security-groups, reason: a test}]
    nodes:
    - {name: cp-01, role: controlplane, address: 10.20.0.11, flavor: m1.large}
    - name: worker-01
      role: worker
      address: 10.20.0.21
      flavor: m1.large
      port: 6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c14
      availabilityZone: az2
      bootVolume: {size: 40, type: ssd}
      volumes:
        data: {size: 100, type: ssd, availabilityZone: nova, filesystem: ext4, retire: false}
        logs: {size: 20}
    endpoint: https://k8s.example.net:6443
    apiServer:
      loadBalancers: [10.20.0.6, 203.0.113.10]

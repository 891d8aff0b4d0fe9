apiVersion: v1
kind: List
items:
  - kind: Node
    apiVersion: v1
    metadata:
      name: cp-1
      uid: 5f0c6d6e-0d5a-4f5e-9f5c-0b2b7a1f7a11
      labels:
        beta.kubernetes.io/arch: amd64
        kubernetes.io/hostname: cp-1
        node-role.kubernetes.io/control-plane: ""
        node.kubernetes.io/exclude-from-external-load-balancers: ""
        topology.kubernetes.io/zone: az1
    spec:
      providerID: openstack:///5f0c6d6e-0d5a-4f5e-9f5c-0b2b7a1f7a11
      taints:
        - { key: node-role.kubernetes.io/control-plane, effect: NoSchedule }
    status:
      addresses:
        - { type: InternalIP, address: 10.0.0.11 }
        - { type: Hostname, address: cp-1 }
      nodeInfo: { osImage: Ubuntu 24.04.3 LTS, kubeletVersion: v1.35.4 }
  - kind: Node
    apiVersion: v1
    metadata:
      name: gpu-1
      uid: 5f0c6d6e-0d5a-4f5e-9f5c-0b2b7a1f7a12
      labels:
        kubernetes.io/hostname: gpu-1
        node-role.kubernetes.io/worker: ""
        example.net/rack: r7
    spec:
      providerID: openstack:///5f0c6d6e-0d5a-4f5e-9f5c-0b2b7a1f7a12
      taints:
        - { key: example.net/gpu, value: "true", effect: NoSchedule }
        - { key: node.kubernetes.io/unschedulable, effect: NoSchedule }
    status:
      addresses:
        - { type: InternalIP, address: 10.0.0.21 }
      nodeInfo: { osImage: Ubuntu 24.04.3 LTS, kubeletVersion: v1.35.4 }

# The cloud controller manager: gives nodes their addresses, and Services of type LoadBalancer theirs. Until it has seen
# a node, that has the taint `uninitialized`, so this runs before everything else: beside the taint, on the host's
# network, and with the API server that each node has on localhost.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: scaleway-cloud-controller-manager
  namespace: kube-system
spec:
  strategy:
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } # two pods on one host's network would need the same port
  selector:
    matchLabels: { app: scaleway-cloud-controller-manager }
  template:
    metadata:
      labels: { app: scaleway-cloud-controller-manager }
    spec:
      hostNetwork: true
      dnsPolicy: Default
      priorityClassName: system-cluster-critical
      serviceAccountName: cloud-controller-manager
      nodeSelector: { node-role.kubernetes.io/control-plane: "" }
      tolerations:
        - { key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists }
        - { key: node-role.kubernetes.io/control-plane, operator: Exists }
        - { key: node.kubernetes.io/not-ready, operator: Exists }
      containers:
        - name: controller
          image: scaleway/scaleway-cloud-controller-manager:v0.36.2
          args: [--cloud-provider=scaleway, --leader-elect=true, --allow-untagged-cloud]
          env:
            - { name: KUBERNETES_SERVICE_HOST, value: localhost }
            - { name: KUBERNETES_SERVICE_PORT, value: "7445" }
          envFrom:
            - secretRef: { name: scaleway-network, optional: true } # PN_ID, if the stack's platform is Scaleway
            - secretRef: { name: scaleway-secret }
          resources:
            requests: { cpu: 100m, memory: 50Mi }

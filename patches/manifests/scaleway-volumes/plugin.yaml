# The node plugin of Scaleway's CSI driver, in place of the one in the chart scaleway-csi.
# The plugin starts only if it learns its Instance's ID and zone, from the metadata service or from cloud-init's file.
# An Instance without a public address cannot reach that service, Talos has no cloud-init, and the chart cannot mount a
# file. So an init container writes the file from the Node's provider ID, which the cloud controller manager sets.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: scaleway-csi-plugin
  namespace: kube-system
spec:
  selector:
    matchLabels: { app: scaleway-csi-plugin }
  template:
    metadata:
      labels: { app: scaleway-csi-plugin }
    spec:
      priorityClassName: system-node-critical
      serviceAccountName: scaleway-csi-plugin
      tolerations: [{ operator: Exists }]
      initContainers:
        - name: metadata
          image: curlimages/curl:8.11.1
          command:
            - sh
            - -euc
            - |
              until
                instance=$(curl --silent --show-error --fail --max-time 10 --cacert "$ACCOUNT/ca.crt" \
                  --header "Authorization: Bearer $(cat "$ACCOUNT/token")" \
                  "https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$NODE" |
                  sed -n 's|.*"providerID": *"scaleway://instance/\([^"]*\)".*|\1|p')
                [ -n "$instance" ]
              do
                echo "waiting for the cloud controller manager to set the provider ID of $NODE"
                sleep 5
              done
              printf '{"ds": {"meta_data": {"id": "%s", "location": {"zone_id": "%s"}}}}' \
                "${instance#*/}" "${instance%/*}" >instance-data.json
          workingDir: /run/cloud-init
          env:
            - { name: ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount }
            - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          volumeMounts:
            - { name: metadata, mountPath: /run/cloud-init }
      containers:
        - name: plugin
          image: scaleway/scaleway-csi:v0.3.4
          args: [--mode=node, "--endpoint=unix:///csi/csi.sock"]
          securityContext: { privileged: true }
          volumeMounts:
            - { name: metadata, mountPath: /run/cloud-init, readOnly: true }
            - { name: socket, mountPath: /csi }
            - { name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional }
            - { name: devices, mountPath: /dev }
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.14.0
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/csi.scaleway.com/csi.sock
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: registration, mountPath: /registration }
      volumes:
        - { name: metadata, emptyDir: {} }
        - { name: socket, hostPath: { path: /var/lib/kubelet/plugins/csi.scaleway.com, type: DirectoryOrCreate } }
        - { name: registration, hostPath: { path: /var/lib/kubelet/plugins_registry, type: DirectoryOrCreate } }
        - { name: kubelet, hostPath: { path: /var/lib/kubelet, type: Directory } }
        - { name: devices, hostPath: { path: /dev } }

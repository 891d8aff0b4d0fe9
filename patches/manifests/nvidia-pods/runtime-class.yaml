# For pods with `runtimeClassName: nvidia`, on nodes whose image has the NVIDIA container toolkit.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata:
  name: nvidia
handler: nvidia

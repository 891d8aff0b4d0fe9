"""Keep the Kubernetes objects through which groups get Talos API credentials.

1. Apply the Namespace, the ConfigMap, and a Role and a RoleBinding for each Talos role in use.
2. Delete the objects of the other roles.
3. Apply a Talos ServiceAccount for each role in use, and wait until Talos has created its Secret.
"""

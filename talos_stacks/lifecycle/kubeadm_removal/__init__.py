"""Remove one machine of a kubeadm cluster during a migration to Talos.

1. Wait until its successor can take pods and has its labels (``successors``), unless that takes over its address.
2. For a control plane, check etcd quorum, and verify that the Talos and kubeadm API servers interoperate.
3. Cordon and drain the Node, and remove the machine from the load balancer.
4. Stop its OpenStack server, or ask the operator to power it off (``machine``).
5. Remove its etcd member. With fewer than three voters, this happens before step 4.
6. Delete its Node, and free its address if the successor needs it.

``run`` picks the next step from the observed state, and carries it out. ``revert`` undoes a removal that did not
finish, from the annotation that step 3 leaves on the Node.
"""

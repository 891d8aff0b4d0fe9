equivalent:
  talos_stacks/lifecycle/kubeadm_removal/kube_vip.py:
    'poll never not holders': Without holders the loop is empty and the result is None too. The shortcut saves one list of the Nodes.
  talos_stacks/lifecycle/kubeadm_removal/openstack_ports.py:
    '_poll always replace(unmet, waiting_for=what)': The operand is an Unmet, which is always true.
  talos_stacks/lifecycle/kubeadm_removal/verify.py:
    'wait_until_interoperable always Unmet(*unmet, waiting_for)': The operand is an Unmet, which is always true.

equivalent:
  components/bring_up_steps.py:
    '_add_kubeconfig unprotected pulumi.Output.secret(texts.apply(lambda pair: self._with_cur': It derives from a machine config and from kubeconfigRaw, which are both secret.
    '_build_talosconfig unprotected pulumi.Output.secret(values.apply(partial(_render_talosconfi': It derives from the credentials, which MachineSecrets always marks.
  components/talos_resources.py:
    'apply_config unprotected pulumi.Output.secret(sent_config(stored.inputs, stored.outpu': The Talos SDK marks machine_configuration_input itself.
  components/inputs/plan.py:
    'filled_patches unprotected pulumi.Output.secret(pulumi.Output.all(**secrets).apply(fill': It derives from at least one result of require_secret.
  components/update/machines.py:
    'create_machines unprotected pulumi.Output.secret(deployed.nodes[name].text)': No resource gets this output. apply_config marks its own copy for a held node, and the other readers await it or remove the mark.
  components/update/secrets_rotation.py:
    '__init__ unprotected pulumi.Output.secret(bundle)': It derives from the original bundle, which MachineSecrets always marks.
    '__init__ unprotected pulumi.Output.secret(credentials)': They derive from the original credentials, which MachineSecrets always marks.
    'kubeconfig unprotected pulumi.Output.secret( pulumi.Output.all(self._rotated, origi': It derives from the original kubeconfig and the outputs of RotatedSecrets, which are all secret.
  talos_stacks/cli/output/pulumi_run.py:
    'run_update always process.stdin': A piped process always has a standard input. The condition narrows its type.
  talos_stacks/machineconfig/redaction.py:
    '_redacted always below': Without a path to redact, the document is only copied.
  talos_stacks/core/secrets/masking.py:
    'spellings always self._spellings[0] != len(self.values)': The cache is only rebuilt more often.
  talos_stacks/engine/credentials.py:
    '_configured_secrets always key.startswith(prefix)': A key of another namespace keeps its prefix, and so is the name of no credential.
wording:
  talos_stacks/machineconfig/redaction.py:
    '__hash__ skipped raise TypeError("a redacted value is not hashable")': Python raises its own TypeError for a hash of None.
  talos_stacks/engine/credentials.py:
    'description always self.certificates': The message also names a certificate that was not renewed. The same inputs are stored.

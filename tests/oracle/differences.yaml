# Known differences between our machinery package and Talos's Go library. Every run checks that each entry still differs.
#   patches: one or more patches, as they are passed to the provider
#   like: optional; a regular expression that also allows the differences whose patches match it
#   reason: why the difference is acceptable
- patches:
    - |
      machine: {token: =}
  reason: Talos writes an unquoted =, which YAML 1.1 parsers reject; we quote it, which gives the same string
- patches:
    - |
      machine: {token: "\n  a"}
  reason: Talos writes a block with an indented first line, and its own parser then drops the spaces; we quote the string
- patches:
    - |
      apiVersion: v1alpha1
      kind: LinkAliasConfig
      name: a
      selector: {match: "google.protobuf.Int64Value{value: 1} == 1"}
  reason: we reject expressions that construct messages, because no Talos message is useful to construct
- patches:
    - |
      machine: &a {logging: *a }
  like: '&a \{[^&]*\*a '
  reason: we reject a recursive map; Talos decodes only the fields of the target type, and finds none of them there
- patches:
    - |
      []
      ---
      machine: {env: {a: ::1}}
  like: '^\[\](\n---\n| \{)'
  reason: Talos treats a list as a JSON patch and stops reading; we reject invalid YAML after it
- patches:
    - |
      machine: {nodeLabels: {~: {a: b}}}
  like: '(~|null|Null|NULL|!!null\S*): [\[{]'
  reason: both drop the value of a null key, but Talos still checks whether a map or a list is allowed there
- patches:
    - |
      machine: <<
  like: '[:\[,] ?<<\s*([,}\]]|$)'
  reason: Talos 1.14 treats the value << as unset; we reject it or read it as a string
- patches:
    - |
      ...
      machine: {token: a}
  like: '^\.\.\.\n'
  reason: Talos 1.14 accepts input that starts with a document end marker
- patches:
    - |
      machine: {time: {bootTimeout: 1e3}}
  like: '(?i)(interval|timeout|time|delay): [-+]?[0-9.]+(e[-+]?[0-9]+)?\s*([,}\n]|$)'
  reason: Talos 1.14 reads a whole number as nanoseconds if it is written with a fraction or an exponent
- patches:
    - |
      machine: {network: {interfaces: [{interface: a, mtu: ! 1}]}}
  like: '! 1\b'
  reason: in Talos 1.14, the non-specific tag ! makes the value a string
- patches:
    - |
      apiVersion: v1alpha1
      kind: BondConfig
      name: a
      arpIpTargets: [::]
  like: '[\[,] ?::'
  reason: each release reads two unquoted colons in a flow list differently, as a map, as null or as a string
- patches:
    - |
      machine: {pods: [{a: {1:, 2: 3}}]}
  like: '\{1:,'
  reason: in Talos 1.14 a colon before a comma ends a numeric key; in older releases it is part of the key
- patches:
    - |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning: {diskSelector: {match: "disk.`size` > 1u"}}
  like: '\.`size`'
  reason: Talos 1.14 allows backticks around names in expressions, which no Talos field name needs
- patches:
    - |
      machine: {nodeLabels: {2024-01-01: a}}
  like: '\d{4}-\d\d?-\d\d?\S*: '
  reason: Talos 1.14 also rejects an unquoted date as a key; nodes receive the provider's output, where it is quoted
- patches:
    - |
      machine: {env: {aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: b}}
  like: 'a{129}: '
  reason: Talos writes a key of over 128 characters after a question mark, which gives the same map
- patches:
    - |
      machine: {token: ::1}
  like: '[{,] ?\w+: ::'
  reason: Talos 1.15 accepts an unquoted value that starts with two colons in a flow map; we require quotes
- patches:
    - |
      machine: {env: {a: -}}
  like: '[:\[,] ?-[,}\]]'
  reason: Talos 1.15 rejects a lone hyphen at the end of a flow item; nodes receive our output, where it is quoted
- patches:
    - |
      {apiVersion: v1alpha1, kind: ContainerConfig, name: a, security: {seccompProfile: unconfined}}
    - |
      {apiVersion: v1alpha1, kind: ContainerConfig, name: a, security: {seccompProfile: {}}}
  like: 'seccompProfile: (""|\{\})'
  reason: Talos ignores an empty seccomp profile in a later patch; we return to the default profile, as the patch says
- patches:
    - |
      {apiVersion: v1alpha1, kind: SeccompProfileConfig, name: a, profile: {x: {1: a}}}
  like: 'profile: .*\{1: a\}'
  reason: Talos crashes when it patches a config with a numeric key in a seccomp profile, although it can read one
- patches:
    - |
      machine: {udev: {rules: [!!null]}}
  like: '!![a-z]+[\]},]'
  reason: Talos 1.15 lets a bracket or a comma end a tag; we require a space after it

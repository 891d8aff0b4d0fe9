# Where machinery/ and Talos's library may differ, and why. Each entry is asked every time and must still differ:
#   patches: [...]   one or more, as they are given to the provider
#   like: ...        where others of the kind are listed with it: a regular expression that one of their patches matches
#   reason: ...
- patches:
    - |
      machine: {token: =}
  reason: Talos writes a bare =, over which readers of YAML 1.1 stumble; in quotes it is the same text
- patches:
    - |
      machine: {token: "\n  a"}
  reason: Talos writes a block whose first line is indented, from which its own reader takes the spaces; ours is in quotes
- patches:
    - |
      apiVersion: v1alpha1
      kind: LinkAliasConfig
      name: a
      selector: {match: "google.protobuf.Int64Value{value: 1} == 1"}
  reason: expressions that make messages are refused, since none of Talos's is of use in one
- patches:
    - |
      machine: &a {logging: *a }
  like: '&a \{[^&]*\*a '
  reason: a map that holds itself is refused; Talos looks at what a value of its kind may hold, and finds nothing of it there
- patches:
    - |
      []
      ---
      machine: {env: {a: ::1}}
  like: '^\[\](\n---\n| \{)'
  reason: Talos takes a list as a JSON patch and reads no further; ours refuses what stands behind it and is no YAML
- patches:
    - |
      machine: {nodeLabels: {~: {a: b}}}
  like: '(~|null|Null|NULL|!!null\S*): [\[{]'
  reason: both leave out what stands under a key that is null; Talos still looks whether a map or a list may stand there
- patches:
    - |
      machine: <<
  like: '[:\[,] ?<<\s*([,}\]]|$)'
  reason: for Talos 1.14 a value << is none at all; ours refuses it, or takes it for text
- patches:
    - |
      ...
      machine: {token: a}
  like: '^\.\.\.\n'
  reason: Talos 1.14 reads a text that begins with the end of a document
- patches:
    - |
      machine: {time: {bootTimeout: 1e3}}
  like: '(?i)(interval|timeout|time|delay): [-+]?[0-9.]+(e[-+]?[0-9]+)?\s*([,}\n]|$)'
  reason: Talos 1.14 takes some whole numbers for nanoseconds, those that are written as a fraction or with an exponent
- patches:
    - |
      machine: {network: {interfaces: [{interface: a, mtu: ! 1}]}}
  like: '! 1\b'
  reason: for Talos 1.14 a lone ! makes a text of what stands behind it
- patches:
    - |
      apiVersion: v1alpha1
      kind: BondConfig
      name: a
      arpIpTargets: [::]
  like: '[\[,] ?::'
  reason: in a list in brackets each release reads two colons without quotes in its own way, as a map, as nothing or as text
- patches:
    - |
      machine: {pods: [{a: {1:, 2: 3}}]}
  like: '\{1:,'
  reason: to Talos 1.14 a colon before a comma ends a key that is a number, to those before it is a part of the key
- patches:
    - |
      apiVersion: v1alpha1
      kind: UnattendedInstallConfig
      provisioning: {diskSelector: {match: "disk.`size` > 1u"}}
  like: '\.`size`'
  reason: expressions may put names into backticks from Talos 1.14 on, which none of Talos's names needs
- patches:
    - |
      machine: {nodeLabels: {2024-01-01: a}}
  like: '\d{4}-\d\d?-\d\d?\S*: '
  reason: Talos 1.14 refuses a date without quotes as a key too; machines get what the provider writes, in quotes

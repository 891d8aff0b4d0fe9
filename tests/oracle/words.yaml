# What random patches are made of, one thing a line. `kinds` are scalars of the structure tables, mostly good ones;
# the others are written as they stand, as YAML in flow style.
texts: |
  a
  eth0
  bond0
  cilium
  docker.io
  k8s.example.net
  192.168.1.121
  192.168.1.0/24
  10.0.0.1
  fd00::1
  fd00::/64
  /dev/sda
  /var/lib/x
  /etc/x
  flannel
  none
  controlplane
  worker
  name=value
  v1.36.2
  ghcr.io/x/y:v1
  ghcr.io/x/*
  registry.k8s.io/kube-proxy:v1.36.2
  https://x.example.net
  1m
  5GiB
  auto
  layer3+4
  802.3ad
  02:00:00:00:00:01
  bridge
  PodSecurity
  Webhook
  "two words"
  "line\nline"
  'it''s'
odd: |
  ~
  null
  Null
  NULL
  ""
  ''
  !!null ""
  !!null ~
  !!null x
  !!null
  true
  True
  TRUE
  tRUE
  yes
  off
  on
  n
  0
  00
  08
  09.5
  0o17
  0o8
  0x1F
  0X1f
  0b11
  0b2
  1_000
  _1
  1_
  1__0
  -1
  +1
  --1
  1.0
  1e3
  1E3
  1e+3
  1.5e-3
  .5
  1.
  +.5
  -1.
  .
  .inf
  -.INF
  +.inf
  .NaN
  1:30
  190:20:30
  12e03
  0.0
  -0
  -0.0
  1e400
  -1e400
  1e-400
  9223372036854775807
  9223372036854775808
  -9223372036854775808
  -9223372036854775809
  18446744073709551615
  18446744073709551616
  0xFFFFFFFFFFFFFFFF
  0x1FFFFFFFFFFFFFFFF
  1e20
  1e21
  1e15
  123456789.123
  0.000001
  0.0000001
  1e-7
  100000000000000000000.5
  2024-01-01
  2024-01-01T10:00:00Z
  2024-1-1
  !!str
  !!str 1
  !!str ~
  !!str yes
  !!int 5
  !!int "5"
  !!int 1.0
  !!int x
  !!float 5
  !!float "1e3"
  !!float x
  !!bool yes
  !!bool "true"
  !!bool off
  !!bool x
  !!binary "aGk="
  !!binary aGk
  !!binary "/w=="
  !!timestamp "2024-01-01"
  !!timestamp x
  !!seq [a]
  !!map {a: b}
  !!map [a]
  !!set {a}
  !!seq {a: b}
  !!str [a]
  !!omap [a: b]
  !custom x
  !custom {a: b}
  !custom [a]
  !custom 1
  ! 1
  ! a
  !<tag:yaml.org,2002:int> 5
  !<tag:yaml.org,2002:str> 5
  !x! y
  <<
  "a\tb"
  'it''s'
  "\u00e9"
  é
  "\x00"
  "\uFEFF"
  []
  {}
  [a]
  [~]
  {a: b}
  [[]]
  {1: 2}
  {1.0: 2}
  {1:, 2: 3}
  {1e3: 2, 08: 3}
  {true: x, yes: y}
  {~: x}
  {"": x}
  {a: 1.0, b: [1e3, 08]}
  {a: 1e21, b: 1e20, c: -0.0, d: .5}
  {a: 2024-01-01, 2024-01-01: b}
  {!!binary aGk=: x}
  {!!int 1: x}
  {!!str 1: x}
  {? [a] : b}
  {? {a: b} : c}
  {<<: {a: b}}
  {<<: [{a: b}, {a: c}], a: d}
  {a: b, <<: {a: c}}
  {<<: x}
  {a: 1, a: 2}
  {a: {b: 1}, a: {b: 1}}
  {!custom a: b}
  {a: !custom 1, b: !!binary aGk=}
  {a: &x {b: 1}, c: *x}
  {a: &x 1, b: *x, *x : c}
  {a: &x {b: 1}, c: {<<: *x, d: 2}}
  {$patch: delete}
  {$patch: delete, a: b}
  {$patch: keep}
  -
  "-"
  "@a"
  "%"
  "?"
  a?b
  a#b
keys: |
  a
  x-y
  node.kubernetes.io/x
  1
  1.0
  1e3
  08
  true
  yes
  ~
  null
  ""
  0x1
  2024-01-01
  !!str k
  !!str 1
  !!int 1
  !!binary aGk=
  !custom k
  <<
  "<<"
  é
  "two words"
  $patch
kinds:
  bool: "true|false|true|false|yes|off|on|n|True"
  int: "0|1|4|80|1500|65535|-1|0x10|1.0"
  int32: "0|1|65534|-1|2147483647|2147483648|-2147483649"
  uint: "0|1|4|80|256|512|1500|65535|4294967296|1e3"
  uint8: "0|1|4|80|255|256"
  uint16: "0|1|4|80|4094|4095|65535|65536"
  uint32: "0|1|4|80|1500|65536|4294967295|4294967296"
  uint64: "0|1|512|4096|18446744073709551615"
  duration: "1s|5m|1h30m|0s|-1s|0|1.5h|100ms|1us|2h45m0.5s|1d|5|10s|1h|9223372036854775807ns|2540400h|.5s|1.s|+5s|1µs|1s1h"
  bytes: "1GiB|500MB|0|10%|100|-1GiB|1,024|1.5GB|.5GB|5gib|5Gi|50GB|1e3|1 GiB|-|5.|16EiB|15EiB|1TB|5K|5KB|5kib"
  size: "1GiB|80%|-1GiB|100%|101%|0|-5%|1.5%|50GB|-0%|%|1e1%|.5%|5 %|-50GiB|100.0%|+5%"
  disksize: "10GB|1TiB|100|0|15.5GB|1234567|1GB|9.95GB|100 MB|-1|1e3"
  diskcondition: "'>= 10GB'|'< 1TB'|'==5GB'|10GB|'>='|'=> 1GB'|'<= 5GiB'|'> 5'|''|'!= 5'"
  filemode: "0o600|0o644|420|0644|0x1F|0o9|-1|0o1777|4294967296"
  octalmode: "0o600|0o2770|0644|0|420|'0644'|0o9|0o10000|00"
  base64: "aGVsbG8=|LS0t|aGk|aGk=x|''|\"aG\\nk=\"|aGk=|a-_="
  address: "192.168.1.121|10.0.0.1|fd00::1|FD00::0001|::ffff:1.2.3.4|fe80::1%eth0|010.0.0.1|10.0.0.1/32|''|::|::1.2.3.4|1.2.3"
  prefix: "192.168.1.0/24|10.0.0.1/32|fd00::/64|10.0.0.0/33|10.0.0.0|FD00::/08|::ffff:1.2.3.4/120|0.0.0.0/0|::/0|fe80::1%a/64|10.0.0.0/+8"
  addressport: "10.0.0.1:51820|'[fd00::1]:1'|10.0.0.1|10.0.0.1:65536|'fd00::1:1'|'[FD00::1]:080'|10.0.0.1:+1|'[10.0.0.1]:1'|''|'[fe80::1%a]:1'"
  mac: "02:00:00:00:00:01|02-00-00-00-00-01|0200.0000.0001|020000000001|02:00|''|zz|2:0:0:0:0:1|'02:00:00:00:00:AB'"
  ports: "50000|50000-50010|10-1|0|65536|'80'|5-5|1-65536|-1|1-|-|a|1 - 2|080|0x50|5.0"
  url: "https://x.example.net|udp://10.0.0.1:514|tcp://10.0.0.1:514/|tcp://[fd00::1]:1/|https://x/a%20b|https://x/ä|https://u:p@x/\
    |'https://x/a b'|'https://x/?q=ä#f'|https://x/%zz|http://x:y|HTTPS://X/A|x|/x|//x|'https://x/a|b^c'|'https://x/%7Ea'|'mailto:a@b'\
    |'https://x/a?b c'|'https://x/#a b'|'https://ü.example/'|https://x:80/|'https://x/[1]'|'https://u@x'|https://x?|'https://x#'\
    |'https://x/%2F/a'|'https://x/a%2fb c'|'https://u:p%20w@x/'|'https://u:p w@x/'|'https://x/\"'|'https://x/;,:@&=+$-_.!~*()'|'https://x/%C3%A4/ä'\
    |'https://[fe80::1%25eth0]/'|'https://[::1'|'https://x y/'|'https://x/<a>'|'https://x/{a}'|'?a'|'#a'|':a'|'a:b'|'a b'|'a/b:c'|''\
    |'https:///a'|'https://:80'|'https://x/%'|'https://x/?%zz'|'https://x/#%zz'|'https://%41/'|'https://x//a'|'grpc://x/'|'https:a'|'https:/a'|'*'\
    |'https://x/?a#b#c'|'https://x/#a\"b'|'https://ü:p@x'|'file:///x'|'file:x'|'https://x/..'|'https://x:/'"
  failovermac: "none|active|follow|1|'2'|3|NONE|''"
  routingtable: "main|local|default|5|253|unspec|252|256|'10'|254|0"
  arg: "a|true|5|''|~|1.0|[a, b]|[]|[~]|0x1F|{a: b}"
cel: |
  system_disk
  !system_disk
  disk.transport == 'nvme'
  disk.size > 10u * GB
  disk.size > 10 * GB
  disk.size > 10u * GB && disk.size < 1u * TB && !system_disk
  disk.symlinks[0u] == 'a'
  disk.symlinks[0] == 'a'
  disk.symlinks['a'] == 'a'
  dyn(1)
  dyn(1) == 1
  dyn(true)
  dyn(disk.size) > 1
  type(1)
  type(1) == int
  type(disk.size) == uint
  type(disk)
  has(disk.size)
  has(true)
  has(disk)
  has(disk.nothing)
  has(disk.size, disk.size)
  disk.symlinks.exists(x, x == 'a')
  disk.symlinks.exists(x, x.startsWith('a'))
  disk.symlinks.all(x, x)
  disk.symlinks.filter(x, x == 'a').size() > 0
  disk.symlinks.map(x, x + 'b') == ['ab']
  disk.symlinks.map(x, x == 'a', x + 'b') == ['ab']
  disk.symlinks.exists_one(s, s == 'a')
  disk.symlinks.existsOne(s, s == 'a')
  disk.symlinks.exists(disk.size, true)
  disk.symlinks.exists('a', true)
  disk.symlinks.exists(x)
  'a' in disk.symlinks
  1 in disk.symlinks
  'a' in {'a': 1}
  disk.nothing
  nothing
  volume.name == 'a'
  volume.size > 1u
  volume.partition_label == "x" && disk.transport != ""
  link.up == true
  link.driver == 'e1000'
  link.mtu == 1500u
  link.mtu > 1500
  link.kind == "" && link.type == 1
  link.bridge_master == null
  link.vlan.vlan_id == 1u
  glob('nvme*', disk.dev_path)
  glob(disk.dev_path)
  glob('a', 1)
  mac(link.permanent_addr) == '02:00:00:00:00:01'
  mac(link.hardware_addr).startsWith('02:')
  link.hardware_addr == b'a'
  link.alt_names.exists(n, n == 'a')
  1 == 1
  1 == 1.0
  1 == 1u
  1 < 2u
  1 < 2.0
  dyn(1) < 2u
  disk.size == 1
  disk.rotational ? true : false
  disk.rotational ? 1 : 'a'
  disk.rotational ? dyn(1) : true
  1 ? true : false
  true && disk.size
  true || 1
  'a' + 'b' == 'ab'
  'a' + 1 == 'a1'
  [1, 2] == [1]
  [1, 'a'] == [1]
  [1] + [2] == [1, 2]
  [1] + ['a'] == [1]
  {'a': 1}.a == 1
  {'a': 1}['a'] == 1
  {'a': 1, 2: 'b'}['a'] == 1
  {1: 2}[1] == 2
  {1: 2}['a'] == 2
  {1.0: 2}[1.0] == 2
  [1, 'a'][0] == 1
  dyn([1])[0] == 1
  size(disk.serial) > 0
  disk.serial.size() > 0
  disk.serial.size > 0
  size(1) > 0
  size({}) == 0
  disk.serial.startsWith('a')
  disk.serial.startsWith(1)
  disk.serial.matches('a*')
  disk.serial.matches('(')
  matches(disk.serial, 'a*')
  disk.serial.contains('a') || disk.model.endsWith('b')
  disk.serial.charAt(0) == 'a'
  disk.serial.lowerAscii() == 'a'
  disk.serial.split('a') == ['b']
  math.greatest(1, 2) == 2
  int('1') == 1
  int(disk.size) > 1
  int(true) == 1
  uint(1) == 1u
  double(1) == 1.0
  double('x') == 1.0
  string(1) == '1'
  string(disk.size) == '1'
  string(disk) == '1'
  bytes('a') == b'a'
  bool('true')
  bool(1)
  int == int
  int
  type(int) == type
  duration('1s') < duration('2s')
  duration('x') < duration('2s')
  duration('1s') + duration('2s') > duration('1s')
  timestamp('2024-01-01T00:00:00Z').getFullYear() == 2024
  timestamp('2024-01-01T00:00:00Z') - timestamp('2024-01-01T00:00:00Z') == duration('0s')
  timestamp('2024-01-01T00:00:00Z') + duration('1s') > timestamp('2024-01-01T00:00:00Z')
  duration('1h').getHours() == 1
  duration('1h').getFullYear() == 1
  -1 == -1
  -1u == 0u
  -disk.size == 0u
  --1 == 1
  !!true
  !1
  -'a' == 'a'
  null == null
  disk == null
  disk.size == null
  disk.serial == null
  disk.symlinks == null
  null
  memory_full_avg10 > 12.0
  memory_full_avg10 > 12
  d_memory_full_avg10 > 0.0 && time_since_trigger > duration('500ms')
  time_since_trigger > 5
  multiply_qos_vectors(qos_memory_current, {System: 1.0}) > 1.0
  multiply_qos_vectors(qos_memory_current, {System: 1}) > 1.0
  multiply_qos_vectors({System: 8.0, Podruntime: 4.0}, d_qos_memory_full_total) > 3000.0
  multiply_qos_vectors(1, 2) > 1.0
  qos_memory_current[System] > 1.0
  qos_memory_current['a'] > 1.0
  memory_max.hasValue() ? 0.0 : double(memory_current.orValue(0u))
  {Besteffort: 1.0, Burstable: 0.5, Guaranteed: 0.0, Podruntime: 0.0, System: 0.0}[class] * double(memory_current.orValue(0u))
  memory_current
  memory_current.value() > 1u
  memory_current.orValue(0)
  double(memory_current.orValue(0u))
  double(memory_current.orValue('a'))
  'class == Burstable ? 1.0 : 2.0'
  class == Burstable ? 1.0 : 2.0
  class == Burstable ? 1 : 2
  path.matches('^/x')
  path == 'x' ? 1.0 : 0.0
  1.0
  .5
  1.
  1e3
  1
  1u
  .disk.size > 1u
  optional.of(1).hasValue()
  optional.none().hasValue()
  optional.none().orValue(1) == 1
  disk.?size.orValue(1u) == 1u
  disk.?size.hasValue()
  disk[?'size']
  [?optional.of(1)] == [1]
  {?'a': optional.of(1)} == {'a': 1}
  [1].map(x, x * 2) == [2]
  [1].map(x, x * 2).size() == 1
  [[1]].map(x, x.map(y, y + 1)) == [[2]]
  {'a': 1}.map(k, k) == ['a']
  {'a': 1}.all(k, k == 'a')
  {'a': 1}.all(k, v, v == 1)
  b'a' == b'a'
  b'a' == 'a'
  r'a' == 'a'
  r"\d" == 'a'
  """a""" == 'a'
  '\x41' == 'A'
  '\u0041' == 'A'
  '\q' == 'A'
  '\101' == 'A'
  'a
  0x1F == 31
  0x1Fu == 31u
  09 == 9
  1e3 == 1000.0
  1_000 == 1000
  9223372036854775807 == 1
  9223372036854775808 == 1
  -9223372036854775808 == 1
  18446744073709551615u == 1u
  18446744073709551616u == 1u
  disk.size > 10u * GiB && !disk.readonly
  disk.size >= 1000000000u
  disk.size + 1u > 1u
  disk.size % 2u == 0u
  disk.size / 2 == 0u
  1.5 % 1.0 == 0.5
  disk.model == 'a' || disk.wwid == 'b'
  'false'
  false
  true // why
  // why
  disk
  []
  {}
  disk.
  (
  a b
  (true)
  ((true) && (false || true))
  true &&
  true and false
  disk.size > 1u > 2u
  1 < 2 == true
  true == false == true
  !disk.readonly == true
  disk{size: 1u}
  a.b.c
  in
  if
  package == 'x'
  disk.in == 'x'
  disk.`size` > 1u
  true ? true ? true : false : false
  cel.bind(x, 1, x == 1)
  KiB == 1024u
  GB
  disk.size > GB
  disk.size > GB * 2
  disk.subsystem == 'x'
  disk.sub_system == 'x'
json_paths: |
  /machine/type
  /machine/network/hostname
  /machine/certSANs
  /machine/certSANs/-
  /machine/certSANs/0
  /machine/certSANs/-1
  /machine/certSANs/-2
  /machine/certSANs/1
  /machine/certSANs/5
  /machine/certSANs/01
  /machine/certSANs/+1
  /machine/certSANs/1.0
  /machine/certSANs/a
  /machine/certSANs/0/a
  /machine/install/disk
  /machine/install/disk/x
  /machine/install/nothing/deep
  /machine/features/kubePrism/port
  /machine/features/kubePrism/enabled
  /machine/nothing
  /machine/pods
  /machine/pods/0
  /machine/pods/-
  /machine/nodeLabels
  /machine/nodeLabels/a~1b
  /machine/nodeLabels/a~0b
  /machine/nodeLabels/a~2b
  /machine/sysctls
  /machine/sysctls/net.x
  /machine/kubelet
  /machine/kubelet/extraConfig
  /machine/env
  /machine/files
  /machine/files/0/content
  /machine/install/wipe
  /machine
  /machine/
  /cluster
  /cluster/clusterName
  /cluster/id
  /cluster/network/podSubnets
  /cluster/network/podSubnets/0
  /cluster/network/podSubnets/-1
  /cluster/network/podSubnets/-
  /cluster/network/cni
  /version
  /debug
  /
  //
  ~
  machine
  machine/type
  machine/certSANs/-
  x/machine/type
json_values: |
  "a"
  "worker"
  "b.example.net"
  ""
  null
  0
  1
  -1
  7445
  7445.0
  7445.5
  1e3
  1E400
  12345678901234567890123
  1.50
  true
  false
  {}
  []
  ["a"]
  ["10.244.0.0/16"]
  "10.244.0.0/16"
  [null]
  {"a": "b"}
  {"a": null}
  {"a": 1.0}
  "é\u0041\/"
  "<&>"
heads: |
  %YAML 1.2\n---\n
  %YAML 1.1\n---\n
  %YAML 2.0\n---\n
  %TAG ! !x\n---\n
  %TAG !e! tag:yaml.org,2002:\n---\n
  %FOO bar\n---\n
  ---\n
  ---\n---\n
  # why\n---\n
  \ufeff
  --- !!map\n
  --- !x\n
  --- &a\n
  ...\n
  ---\n...\n---\n
  ~\n---\n
  a\n---\n
  []\n---\n
  {}\n---\n
# Where an oddity is tried, in the place of a `@`.
places: |
  machine: {nodeLabels: {a: @}}
  machine: {sysctls: {@: b}}
  machine: {sysctls: {a: b, @: b}}
  machine: {pods: [{a: @}]}
  machine: {pods: [@]}
  machine: {kubelet: {extraConfig: {a: [@]}}}
  machine: {kubelet: {extraConfig: {@: b}}}
  machine: {kubelet: {extraConfig: @}}
  machine: {kubelet: {extraArgs: {a: @}}}
  machine: {kubelet: {nodeIP: @}}
  machine: {certSANs: [@]}
  machine: {certSANs: @}
  machine: {files: [@]}
  machine: {files: [{content: @, permissions: 0o600, path: /var/x, op: create}]}
  machine: {env: @}
  machine: {registries: {mirrors: {@: {endpoints: [https://x]}}}}
  machine: {registries: {config: {docker.io: @}}}
  machine: {install: {wipe: @}}
  machine: {install: {diskSelector: {size: @}}}
  machine: {type: @}
  machine: {token: @}
  machine: {time: {bootTimeout: @}}
  machine: {network: {interfaces: [{interface: eth0, mtu: @}]}}
  machine: {network: {interfaces: [{deviceSelector: {physical: @}, dhcp: @}]}}
  machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: @}]}}}
  machine: @
  machine: {@: x}
  cluster: {controlPlane: {endpoint: @}}
  cluster: {inlineManifests: [{name: a, contents: @}]}
  cluster: {inlineManifests: @}
  cluster: {apiServer: {admissionControl: [{name: @, configuration: {a: b}}]}}
  debug: @
  '@: x'
  '@'
  {machine: {env: {a: b}}, @: x}
  {apiVersion: @, kind: KmsgLogConfig, name: a, url: "tcp://1.1.1.1:1"}
  {apiVersion: v1alpha1, kind: @, name: a}
  {apiVersion: v1alpha1, kind: KmsgLogConfig, name: @, url: "tcp://1.1.1.1:1"}
  {apiVersion: v1alpha1, kind: KmsgLogConfig, name: a, url: @}
  {apiVersion: v1alpha1, kind: EthernetConfig, name: a, features: {a: @}, rings: {rx: @}}
  {apiVersion: v1alpha1, kind: EthernetConfig, name: a, features: {@: true}}
  {apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {a: @}}
  {apiVersion: v1alpha1, kind: TimeSyncConfig, bootTimeout: @}
  {apiVersion: v1alpha1, kind: ResolverConfig, nameservers: [{address: @}]}
  {apiVersion: v1alpha1, kind: NetworkRuleConfig, name: a, ingress: [{subnet: @}], portSelector: {ports: [@], protocol: tcp}}
  {apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: @}
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {minSize: @, diskSelector: {match: @}}}
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: @}}
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: @, keys: [{slot: 0, tpm: {}}]}}
  {apiVersion: v1alpha1, kind: DHCPv4Config, name: a, duidRaw: @, clientIdentifier: @}
  {apiVersion: v1alpha1, kind: BondConfig, name: bond0, links: [@], bondMode: @, failOverMac: @}
  {apiVersion: v1alpha1, kind: KubeSpanEndpointsConfig, extraAnnouncedEndpoints: [@]}
  {apiVersion: v1alpha1, kind: ImageVerificationConfig, rules: [{image: @, skip: true}]}
  {apiVersion: v1alpha1, kind: ImageVerificationConfig, rules: @}
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{content: @, mountPath: @}], environment: [@]}
# Documents by kind, one a paragraph. Of each `<a|b>` one is chosen, the innermost first, and `%9` is nine letters: mostly good
# ones, so that one fault at a time is met.
documents: >
  FilesystemTrimConfig interval: <1h|0s|-1s|10s>

  FilesystemScrubConfig interval: <1h|0s|-1s|10s|9s|9.9s>

  VolumeConfig name: <STATE|EPHEMERAL|IMAGECACHE|ETCD|CRI|KUBELET|LOG|log|META>, <mount: {<secure: true|disableAccessTime:
  false|>},|||> <provisioning: {<diskSelector: {match: "<true|1||disk.firmware_version == ''>"}|grow: false|minSize:
  <1GB|0|-1GB>|maxSize: 50%|>},||> <filesystem: {<xfs: {<minAllocationGroupSize: <4GiB|-1|x>|>}|>},|||> <trim: {interval:
  <1h|-1h>}|scrub: {interval: <1h|5s>}||||>

  VolumeConfig name: <STATE|EPHEMERAL|ETCD>, encryption: {<provider: <luks2|none>,||> <allowDiscards: true,|> <keys: [{slot:
  0, <tpm: {}|lockToState: true>}]|>}

  UserVolumeConfig name: <a|a|a|a_b|"">, volumeType: <directory|directory|directory|tmpfs>, <mount: {<secure:
  true|disableAccessTime: true|>},||> <encryption: {<allowDiscards: true|cipher: x|provider: luks2>},|||> <filesystem: {<type:
  xfs|xfs: {}|projectQuotaSupport: false|>},|||> <provisioning: {<grow: true|>},|||> <trim: {interval: <1h|-1h>}|scrub:
  {interval: <1h|-5s>}||||>

  UserVolumeConfig name: a, <volumeType: partition,|> <mount: {<secure: true|disableAccessTime: true|>},||> filesystem:
  {<type: <btrfs|ext4|xfs|xfs|vfat>,|> <projectQuotaSupport: <true|false>,||> <xfs: {}|xfs: {minAllocationGroupSize:
  4GiB}||>}, provisioning: {diskSelector: {match: system_disk}, <maxSize|minSize>: 1GB}, <trim: {enabled: true, interval:
  <1h|-1h>}|scrub: {interval: <1h|1h|-5s>}||||>

  ExistingVolumeConfig name: a, discovery: {volumeSelector: {match: "<volume.name == 'a'|volume_id == 'a'|>"}}, <trim:
  {interval: <1h|-1h>}|scrub: {interval: <1h|5s>}||>

  RawVolumeConfig name: a, provisioning: {diskSelector: {match: "disk.firmware_version <== 'a'|>"}, minSize: <1GB|-1GB|>},
  encryption: {allowDiscards: true}

  SwapVolumeConfig name: <a|"">, provisioning: {diskSelector: {match: "true"}, <minSize: 1GB|grow: true|maxSize: 1GB>}

  LVMVolumeGroupConfig name: <a_b-C|a.b|""|%63|%64>, provisioning: {volumeSelector: {match: "<volume_id == 'a'|glob('a*',
  volume.name)|!system_disk|disk.size == 5|>"}}

  RAIDArrayConfig name: <a_b-C|a|a|a.b|""|%32|%33>, <level: <raid1|raid1|raid5|''>,|> <metadata: <'1.0'|1.0|'1.2'|1.1|''>,|||>
  provisioning: {volumeSelector: {match: "<true|system_disk|true|volume.size|>"}}

  LVMLogicalVolumeConfig name: <a|a|a|a.b>, <type: <linear|raid0|raid1|raid10|RAID1|raid10>,|> <mirrors: <0|1|2>,||> <stripes:
  <0|1|2>,||> provisioning: {volumeGroup: a, maxSize: 2GB}

  LVMLogicalVolumeConfig name: a, type: <linear|linear|linear|raid5>, provisioning: {volumeGroup: <a|a|a|"">, <minSize:
  <1GB|-1GB|0|5GB|''>,||> maxSize: <2GB|2GB|10%|-1GB|-1%|0|''>}

  ContainerConfig name: <a-1|a|A|%63|%64|"">, image:
  "<nginx|a|docker.io/a|localhost/ab|localhost:5000/ab:v1|a.b/c|a.b/cd@sha256:%64|nginx:v1@sha256:%64|nginx@sha256:%63|nginx:|nginx@|ghcr.io/X/y|x:y/ab|[::1]:5000/ab|u@a.b/cd|a.b:80:90/cd|ab/cd:ef/gh|a
  b/cd|a.b?/cd|/ab|ab/|https://a.b/cd|ab:%129|>"

  ContainerConfig name: a, image: nginx, <runAs: {uid: <0|-1>, gid: <1|-1>},|> <environment: [<A=b|A|=b>],|> <network: {<mode:
  <none|host|bridge|"">|>},|> resources: {<limits: {<cpu: <1500m|0m|1|m|-1m|"+1m"|1.5m|18446744073709551616m|"">,||> <memory:
  <1GiB|-1|x|1,024|"">|>}|>}

  ContainerConfig name: a, image: nginx, security: {<profile: <restricted|privileged|root|"">,||> <capabilities: {<add:
  [<NET_ADMIN|ALL|CAP_X|net|A1|>],||> <drop: [<NET_ADMIN|ALL|SYS_TIME|"">]|>},|> <machinedAccess: true|>}

  ContainerConfig name: a, image: nginx, dependsOn: {<paths: [<'/a'|a|"">],|> <networks: [<hostname|etcfiles|time>],|> <time:
  true,|> <containers: [<a|""|>]|>}

  ContainerConfig name: a, image: nginx, mounts: [<<tmpfs: {destination: <'/a'|a>, size: x, options: [<ro|rw|ro,
  rw|exec>]}|userVolume: {name: <a|a|"">, destination: <'/a'|''>}|hostPath: {source: <'/a'|a>, destination: '/a'}|tmpfs:
  {}|tmpfs: ~>,|> tmpfs: {destination: '/b'}]

  ContainerConfig name: a, image: nginx, mounts: [{userVolume: {name: <a|a|"">, destination: '/a'}}, {hostPath: {source:
  <'/a'|a>, destination: <'/a'|'/b'>}}, {tmpfs: {destination: '/c'}}]

  CRICustomizationConfig name: <a|a.b/c|a/b/c|customization|-a|"">, content: <"[plugins]"|"">

  CRIBaseRuntimeSpecConfig overrides: <{}|~|{process: <{}|~|1|{rlimits: [{type: a, hard:
  <1|'1'|-1|1.5|1.0>}]}|{noNewPrivileges: <true|'true'>}|{user: {uid: <1|a>}}>}|{a: .nan}|{ociVersion: <a|1>}|{hostname:
  [a]}|{a: {b: 1}}|{linux: {<sysctl: {a: <b|1>}|resources: {memory: {limit: <1|1.5|a>}}|namespaces: <[{type:
  pid}]|{}>>}}|{PROCESS: 1}|{1: 2}>

  BGPInstanceConfig name: <a|a|a|"">, localASN: <65000|65000|0>, <vrf: red,||> <routerID:
  <10.0.0.1|'fd00::1'|'::ffff:1.2.3.4'|''>,||> neighbors: [<{address: 10.0.0.1, holdTime: <9s|-1s>}, |{link: a}, {link:
  <a|b>}, |{address: 10.0.0.1, link: a}, |>{link: c, <bfd: {transmitInterval: <1s|-1s>, receiveInterval: <1s|-1s>}|>}]

  BGPInstanceConfig name: a, localASN: 1, neighbors: <[]|[{address: 10.0.0.1}]|[{}]|[{address: 10.0.0.1}]>, importRoutes:
  [{bgpInstance: <b|b|b|b|a|"">, prefixes: [<10.0.0.0/24|10.0.0.0/24|10.0.0.0/24|10.0.0.1/24|''|>]}, {bgpInstance: <c|c|c|b>,
  prefixes: [<10.0.1.0/24|10.0.1.0/24|10.0.0.0/8|0.0.0.0/0>, <'::/0'|'fd00::/8'|'fd00::/8'|'fd00::1/8'|10.1.0.0/16>]}]

  HTTPProbeConfig name: <a|a|"">, url: <'https://a'|http://a/b|'https:a'|'https://:80'|ftp://a|a|''|HTTPS://A>, <timeout:
  <1s|-1s>,|> <interval: <1s|-1s>,|> <failureThreshold: <1|1|1|-1>|>

  TCPProbeConfig name: <a|a|"">, endpoint: <a:1|a|''>, <timeout: <1s|1s|1s|-1s>,|> <interval: <1s|-1s>,|> <failureThreshold:
  <1|-1>|>

  EtcFileConfig name:
  <nfsmount.conf|a/b|./a|../a|a/../../b|a/../b|a/..|a/.../b|'/a'|.a|hosts|hosts/a|cri|cri/a|cri.d|""|a/|ssl/..>, mode:
  <0o644|0|420|0o1777>, contents: <a|"">

  KernelModuleConfig name: <btrfs|"">, parameters: [<a=b|>]

  SecurityProfileConfig workloadIsolation: <true|false|~|x>

  SysctlConfig params: <{net.a: 1}|{"": a}|{}|~|{a: ~}|{~: a}>

  SysfsConfig params: <{net.a: 1}|{"": a}|{}|~|{a: ~}|{~: a}>

  UdevRulesConfig rules: <[a]|[]|~|[~]>

  UnattendedInstallConfig <installer: {<image: <a|"">|>},|> <reboot: true,|> <provisioning: {<wipe: false,|> diskSelector:
  {match: "<true|disk.size|system_disk|>"}}|provisioning: {wipe: true}>

  ResolverConfig <hostDNS: {<enabled: <true|false>,||> <forwardKubeDNSToHost: <true|false>,||> <resolveMemberNames:
  <true|false>|>},||> <searchDomains: {<domains: <[]|[a]>,|> <disableDefault: true|>},||> nameservers: [<{address:
  <1.1.1.1|''|'fe80::1%a'>, <protocol: <Do53|DoT|doh|DoQ>,|> <tlsServerName: <a|a|"">|>}, |>{<address: 1.1.1.1, |>protocol:
  <DoT|DoT|DoH|Do53>, tlsServerName: <a|a|"">}<|, {address: 9.9.9.9}>]

  TimeSyncConfig <enabled: true,|> <bootTimeout: <1s|-1s>,|> ntp: {<useNTS: <true|true|false>,|> servers:
  [<a.b|1.1.1.1|'::1'|'fe80::1%a'|1.1.1|"">]}<, ptp: {}|>

  DHCPv4Config name: <a|"">, <ignoreRoutes: <true|false|x>,|> <clientIdentifier: <none|mac|duid>,|> <duidRaw: 00:01|>

  VethConfig name: <a|a|a|b|'a b'|a/b|..|%15|%16|ééééééééé|"">, peer: {<name: <c|c|c|a|'a:b'|%15|%16>,|name: c, > <addresses:
  [{address: <10.0.0.1/24|10.0.0.1/24|0.0.0.0/0>}],|> <mtu: 9000|>}<, addresses: [{address: 10.0.0.1/24}]|>

  VLANConfig name: a, vlanID: <1|4094|4095>, parent: <b|b|b|"">, <routes: [{gateway: <10.0.0.1|0.0.0.0|''>}]|>

  LinkAliasConfig name: <a|a%d|%d|a%s|a%d%d>, selector: {match: "link.<veth.peer_name == 'a'|vrf_master.table == 1|veth.table
  == 1|mtu == 1u>"}

  ImageVerificationConfig rules: [{image:
  "<*|a|a/b|a.b/*|a.b*|localhost/x|LOCALHOST/*|localhost*|a:5000/*|a/*|/*|*/a|docker.io/library/*|a.b/c@d|>", <skip:
  true|deny: true|keyless: {issuer: a, subject: b}>}]

  RegistryTLSConfig name: a, clientIdentity: {cert: <"-----BEGIN CERTIFICATE-----\nYQ==\n-----END
  CERTIFICATE-----\n"|"-----BEGIN CERTIFICATE-----\nYQ==\n-----END CERTIFICATE-----\n"|"-----BEGIN X KEY-----\nYQ==\n-----END
  X KEY-----\n"|"-----BEGIN CERTIFICATE-----\n?\n-----END CERTIFICATE-----\n"|a|"">, key: <"-----BEGIN X
  KEY-----\nYQ==\n-----END X KEY-----\n"|"-----BEGIN CERTIFICATE-----\nYQ==\n-----END CERTIFICATE-----\n"|a|"">}

  OOMConfig <triggerExpression: "<true|time_since_trigger == duration('1s')>",|> sampleInterval: <1s|-1s>

  HostnameConfig <auto: <off|stable|talos-addr>,||> <hostname: <a|a.b|%63.b|%64|.a|''>|>

  Layer2VIPConfig name: <10.0.0.1|'fd00::1'|a|10.0.0.1/32|'fe80::1%a'>, link: <a|a|''>

  HCloudVIPConfig name: <10.0.0.1|10.0.0.1|a>, link: a, apiToken: <a|a|''>

  StaticHostConfig name: <10.0.0.1|'::1'|'fe80::1%a'|a|010.0.0.1>, hostnames: <[a]|[a]|[]|['']>

  BlackholeRouteConfig name: <10.0.0.0/8|10.0.0.1/8|'fd00::/8'|10.0.0.0|10.0.0.0/33|a>, <metric: 5|>

  RoutingRuleConfig name: <'1000'|'1000'|'0'|'32500'|'32766'|'01'|'4294967296'|'-1'|a>, <table: <main|'5'|unspec>,|table:
  main,|> <action: <unicast|blackhole>,||> <fwMark: 1,||> <fwMask: 1|||>

  NetworkRuleConfig name: <a|a|a|''>, portSelector: {ports: [<80|80-90|90-80>, <443|443|85>], protocol: tcp}, ingress:
  [<{subnet: 10.0.0.0/8}|{subnet: 10.0.0.0/8, except: 10.1.0.0/16}|{}|>]

  BondConfig name: a, links: <[b]|[b, c]|[b]|[]>, <bondMode: <802.3ad|balance-rr>,|bondMode: 802.3ad,|> <miimon: 100,|>
  <updelay: 100,|> <downdelay: 100,|> <addresses: [{address: <10.0.0.1/24|'::/0'>}]|>

  VRFConfig name: a, links: <[b]|[]>, table: <'5'|'5'|main|local|unspec|'252'>

  WireguardConfig name: <a|a|''>, privateKey:
  <OJ34O6J1z4ZZB+t16c+vYrzIrKddxyU3Z2eLhwYzqE8=|OJ34O6J1z4ZZB+t16c+vYrzIrKddxyU3Z2eLhwYzqE8=|YQ==|a>, <listenPort:
  <1|65535|65536|-1>,||> peers: [<{publicKey: <OJ34O6J1z4ZZB+t16c+vYrzIrKddxyU3Z2eLhwYzqE8=|a>, <presharedKey: a,||>
  <endpoint: 10.0.0.1:1,|> <persistentKeepaliveInterval: <1s|-1s>|>}|>]

  BridgeConfig name: <a|''>, links: [b], <stp: {enabled: true},|> <routes: [{<destination: <10.0.0.0/8|0.0.0.0/0>,|> gateway:
  10.0.0.1, <source: <10.0.0.2|'::'>|>}]|>

  KubeSpanConfig enabled: false, <mtu: <1280|1279|1420>,|> <filters: {<endpoints: [<10.0.0.0/8|'!10.0.0.1'|a|'!'|''>],|>
  <excludeAdvertisedNetworks: [10.0.0.0/8]|>}|>

  KmsgLogConfig name: <a|a|''>, url: <'tcp://a:1'|'udp://a:1/'|'tcp://a'|'tcp://a:1/b'|'https://a:1'|''>

  EventSinkConfig endpoint: <a:1|'[::1]:1'|'::1:1'|a|'a:'|''|a:b|':1'>

  SideroLinkConfig apiUrl: <'https://a'|'grpc://a:1/'|'http://a'|'https://a/b'|'https://a?b=c'|a|''>, <uniqueToken: a,|>
  <tunnel: true|>

  WatchdogTimerConfig device: <a|a|''>, <timeout: <10s|1m|9s|-1s|0s>|>

  ExternalVolumeConfig name: <a|a|''|%34|%35|a_b>, filesystemType: <virtiofs|virtiofs|virtiofs|xfs>, mount: {<readOnly:
  true,|> <virtiofs: {<tag: a|tag: a|tag: ''>}|virtiofs: {tag: a}|>}

  ExtensionServiceConfig name: <a|a|''>, <configFiles: [{content: <a|a|''>, mountPath: <'/a'|'/a'|''>}],||> <environment:
  [a=b]|>

  RegistryMirrorConfig name: <a|a|''>, endpoints: [<{url: <'https://a'|'http://a/b'|'ftp://a'|a|''>, <overridePath:
  true|>}|>], <skipFallback: true|>

  RegistryAuthConfig name: <a|a|''>, <username: a, |><password: b, |><auth: c, ||><identityToken: d|||>

  EnvironmentConfig variables: <{A: b}|{_a1: b}|{1a: b}|{a-b: c}|{'': a}|{}>

  ZswapConfig maxPoolPercent: <0|100|101|-1>, <shrinkerEnabled: true|>

  EthernetConfig name: <a|''>, <rings: {rx: 1},|> <features: {a: true}|>

  DiskSMARTConfig interval: <1h|0s|-1s>

  FilesystemTrimConfig <chunkSize: <1MiB|1GiB|1MB|0|-1GiB>,|> <minLength: <1MiB|128MiB|129MiB|-1>,|> <chunkDelay:
  <1s|0s|-1s>|>

  VolumeConfig name: EPHEMERAL, trim: {<chunkSize: <1MiB|1MB|0>,|> <minLength: <128MiB|1GB>,|> <chunkDelay:
  <1s|0s|-1s>|>}

  UserVolumeConfig name: a, volumeType: tmpfs, provisioning: {<maxSize: <1GB|50%|50.9%|51%|0|-1GB|-5%>,|maxSize: 1GB,|>
  <minSize: 1GB|grow: false|diskSelector: {match: "true"}||||||>}, <trim: {}|scrub: {}|filesystem: {type:
  xfs}|encryption: {cipher: x}|mount: {disableAccessTime: true}|||||>

  UserVolumeConfig name: a, volumeType: directory, mount: {<owner: <0|4294967294|4294967295>,|> <group:
  <5|4294967295>,|> <mode: <0|0o2770|0755|0o7777|0o10000|493|'0755'|0x1F|08>|>}

  UserVolumeConfig name: a, volumeType: disk, provisioning: {diskSelector: {match: "<true|disk.device_mapper_kind ==
  'mpath'>"}, <grow: <true|false>|maxSize: 1GB|>}, <filesystem: {type: <tmpfs|nfs|ext4>}|>

  ExistingVolumeConfig name: a, discovery: {volumeSelector: {match:
  "<system_disk|boot_disk|boot_disk.orValue(false)|volume.?name.hasValue()|glob('a', 'b')>"}}

  ExternalVolumeConfig name: a, filesystemType: <nfs|nfs|nfs|nfs|virtiofs>, mount: {<virtiofs: {tag: a},|||||> nfs:
  {server: <a|a|a|a|"">, path: </a|/a|/a|/a|a>, <version: <3|4|4.1|"4.2">,|> <transport: <tcp|tcp6|udp|udp6>,|>
  <mountTransport: <tcp|udp6>|mountPort: 1|locking: local|recovery: soft-error|readSize: <1024|1000|1049600>|writeSize:
  <1048576|1>|connections: <1|16|17>|security: sys|>}}

  InlineDataVolumeConfig name: <a|a|a|%34|%35>, <secret: true,|> files:
  {<<a|a/b|a/b/c|/a|a/|a//b|./a|..a|a/..b|.a|%255|%256|"">: {<contents: x,|> <mode: <0o644|0|0o1000>|>},|> <b:
  {contents: x}|a: {}|>}

  <UserVolumeConfig name: a, volumeType: directory|InlineDataVolumeConfig name: a, files: {a: {}}|ExistingVolumeConfig
  name: a, discovery: {volumeSelector: {match: "true"}}> --- ExternalVolumeConfig name: <a|b>, filesystemType: virtiofs,
  mount: {virtiofs: {tag: a}}

  StaticEndpointsConfig <addresses: [<10.0.0.1|"fd00::1"|0.0.0.0|"::"|""|>],|> <hostnames:
  [<a.example|a.example|10.0.0.1|"a:1"|a/b|a b|""|%253|%254|>]|>

  SeccompProfileConfig name: <a.json|a.json|a.json|..|a/b|""|%256>, profile: {<defaultAction:
  <SCMP_ACT_LOG|SCMP_ACT_LOG|""|1>,|DefaultAction: a,|> <syscalls: [{names: <[read]|read>}]|architectures:
  1|defaultErrnoRet: <1|-1>|x: {1: a}||>}

  v1alpha1 machine: {type: worker, ca: {crt: YWJj}, seccompProfiles: [{name: a}]}, cluster: {} --- SeccompProfileConfig
  name: <a|b>, profile: {defaultAction: a}

  v1alpha1 machine: {type: worker, ca: {crt: YWJj}, time: {servers: [<a|/dev/ptp0|/dev/sda|/dev/ptp/0|/dev//ptp0>]},
  <sysfs: {devices.system.cpu.cpu0.<cpufreq.|>x: a}|>}, cluster: {} --- CPUScalingConfig name: a, selector: {match:
  "true"}

  CPUScalingConfig name: <a|a|a|"">, selector: {match: "<true|glob('a*', cpu.driver)|1u in
  cpu.related_cp_us|cpu.core_type == 'a'|cpu.x|cpu.cpu_capacity == GB|>"}, <governor: <a|a b>,|>
  <energyPerformancePreference: <a|a/b>,||> <minFrequencyKhz: <1|3>,|> <maxFrequencyKhz: 2|>

  CPUPartitionConfig <<init|system|podruntime|kubepods|taloscontainers>: {cpus:
  "<0|0-3,8|3-1|999|1000|+1|007|1,|1-2-3|-1| 1|>"}|>

  CPUPartitionConfig <init: {cpus: "0"}, system: {cpus: "0"}, podruntime: {cpus: "0"}, kubepods: {cpus: "<1|1-2>"},
  taloscontainers: {cpus: "0"},|> virtualMachines: {cpus: <2-5|2-5|2-5|x>, slices: [{name: <a|a|a|a|shared|cgroup|a_b>,
  cpus: "<2|2-3|2-3|6|>", <exclusive: true|>}, <{name: <b|b|a>, cpus: "<3|4>"}|>]}

  WorkloadResourceConfig <reserved: {<memory: <1Gi|1Gi|0|-1Gi>|>},|> <kubepods: {memory: {limit:
  <1Gi|60%|60%|0%|1.5%|1e1%|-5%|4095|4096|8EiB|-1Gi|"">}},|> <<taloscontainers|virtualMachines>: {<memory: {limit:
  <40%|41%|1GB>}|memory: {limit: 1GB}|>}|>

  v1alpha1 machine: {type: worker, ca: {crt: YWJj}, kubelet: {extraConfig: {<enforceNodeAllocatable: [<pods,|pods,|>
  <system|kube>-reserved<-compressible||>], systemReservedCgroup: <taloscontainers|/system/extensions|/a>,
  kubeReservedCgroup: </virtualmachines.partition/|/kubepods|/a>,|> <<system|kube>Reserved: {<memory: 1Gi|cpu:
  1|>}|cgroupsPerQOS: <true|false>|cgroupDriver: <systemd|cgroupfs>|memoryManagerPolicy: Static|cpuManagerPolicy:
  <static|none>|reservedSystemCPUs: "0"||||>}, extraArgs: {<config-dir: a|eviction_hard: a|reserved-cpus:
  "0"|cpu-manager-policy: <static|none>|<system|kube>-reserved: "cpu=1<, memory=1Gi|>"|enforce-node-allocatable: "pods,
  kube-reserved"|kube-reserved-cgroup: [a, taloscontainers]|||||>}}}, cluster: {<network: {}|network: {}|network: {}|>}
  --- <WorkloadResourceConfig <<kubepods|virtualMachines>: {memory: {limit: 1Gi}}|>|CPUPartitionConfig <kubepods|init>:
  {cpus: "1"}>

  ContainerConfig name: a, image: a/b, <runAs: {<uid|gid>: <0|4294967294|4294967295>},|> <resources: {limits: {swap:
  <1GB|x>}},|> security: {<seccompProfile: <default|unconfined|localhost|x|""|5|{}|{type: unconfined}|{localhostProfile:
  p}|{type: localhost, localhostProfile: <p|q>}|[a]>|readOnlyRootFS: false>} --- SeccompProfileConfig name: p, profile:
  {defaultAction: a}

  ContainerConfig name: a, image: a/b, lifecycle: {<stopTimeout: <1s|4m|241s|0s|-1s>|restart: {<policy:
  <always|on-failure|on-failure|never|x>,|> <maxRetries: <0|-1|4294967296>,||> <delay: <1s|10s|0s>,|> <maxDelay:
  <4s|5s|0s>|>}|healthCheck: {<tcp: {port: <1|1|0>}|grpc: {port: 1}|http: {port: 1, path: "</|/a?b|a|/#|/%zz|>"}|tcp:
  {port: 1}, grpc: {port: 1}|x: 1>, <interval: <1s|500ms|-1s>,|> <timeout: <10s|11s|-1s>,||> <initialDelay:
  <1s|-1s>||>}>}

  ContainerConfig name: a, image: a/b, <dependsOn: {<containers: [b]|>},||> <lifecycle: {dependsOn: {<network:
  [<addresses|x|>],||> <networks: [<hostname|x>],||> containers: [<b|b|c|a|{name: b}|{name: b, condition:
  <running|succeeded|succeeded|x>}|b, b|{}|>]}}|> --- ContainerConfig name: b, image: a/b, lifecycle: {<restart:
  {policy: never}|restart: {policy: never}|dependsOn: {containers: [a]}|>}

  ContainerConfig name: a, image: a/b, mounts: [{<userVolume: {name: x, destination: /x}, volume|volume|userVolume>:
  {name: <v|v|v|w|"">, destination: /v, options: [<ro|rw|rshared|>]}}] --- <UserVolumeConfig name: v, volumeType:
  directory|InlineDataVolumeConfig name: v, files: {a: {}}|ExternalVolumeConfig name: v, filesystemType: virtiofs,
  mount: {readOnly: <true|false>, virtiofs: {tag: a}}>

  ContainerConfig name: a, image: a/b, <mounts: [{tmpfs: {destination: </|/dev/|/dev/a/x|/dev/ab>}}],||> devices:
  [{rawVolume: {name: <r|r|r|r|s|"">, destination:
  </dev/a|/dev/a|/dev/a|/dev/a|/dev/a/|/dev/null|/dev/pts/1|/dev/nullx|/a>}}, <{}|{rawVolume: {name: <r|t>, destination:
  /dev/<b|a/b>}}|||>] --- RawVolumeConfig name: r, provisioning: {diskSelector: {match: "true"}, minSize: 1GB} ---
  <RawVolumeConfig name: t, provisioning: {diskSelector: {match: "true"}, minSize: 1GB}|ContainerConfig name: b, image:
  a/b, devices: [{rawVolume: {name: r, destination: /dev/a}}]>

  <StoragePoolConfig name: <a|a_b|_a|%64>, volume: {name|ContentLibraryConfig name: <a|a|a_b|%64>, backing: {volume>:
  <v|v|v|w|"">} --- <StoragePoolConfig name: b, volume: {name: v}|ContentLibraryConfig name: b, backing: {volume: v}>
  --- <UserVolumeConfig name: v, volumeType: directory|UserVolumeConfig name: v, volumeType:
  directory|InlineDataVolumeConfig name: v, files: {a: {}}>

  VirtualMachineConfig name: <a|a|a|a|a_b>, <profile: <p|"">,|||> powerState: <running|stopped|running|unknown>, cpu:
  {count: <1|1|1|0>, <limit: <10m|9m|2|175921860444m|175921860445m>||>}, memory: {size: <1Gi|1Gi|1Gi|0|-1Gi|"">, <numa:
  {<nodes: "<0|16383|16384>"|>}||>}, firmware: {<type: <uefi|bios>,|type: uefi,> <secureBoot: {enabled: true}|>}

  VirtualMachineConfig name: a, powerState: running, cpu: {count: 1}, memory: {size: 1Gi}, firmware: {type: bios},
  <video: {<model: <vga|bochs|virtio|x>,|> <vramMiB: <1|3|4|512|1024>|>}|networking: {interfaces: [{name: <a|a|a|"">,
  link: <eth0|eth0|eth0|..|%16|a b|"">, <hardwareAddr: "<02|03|00>:00:00:00:00<:00|:01|>"|>}, <{name: <a|b>, link: b,
  attachment: bridge}|>]}>

  VirtualMachineConfig name: a, powerState: running, memory: {size: 1Gi}, firmware: {type: bios}, cpu: {count: 2,
  <slice: <a|a|b|shared>,|> topology: {<sockets: 1, cores: <2|2|1>, <threads: <1|1|0>,|>|||> pinning: {<emulator:
  "<2|3|x>",||> vcpus: [<{vcpu: <0|1|2>, cpus: "<2|3|3|>"},|> <{vcpu: 1, cpus: "2"}||>]}}} --- CPUPartitionConfig <init:
  {cpus: "0"}|virtualMachines: {cpus: "2-3", slices: [{name: a, cpus: "<2|2-3>"}]}|virtualMachines: {cpus: "2-3"}>

  VirtualMachineConfig name: a, powerState: running, cpu: {count: 1}, memory: {size: 1Gi}, firmware: {type: bios},
  disks: [{name: a, <pool: p, size: <1Gi|1Gi|1Gi|0>,|pool: <p|p|q>, size: 1Gi, format: raw,|type: cdrom, <pool: p,|>
  <size: 1Gi,|format: raw,|||>> <bus: <virtio|sata|nvme>,||> bootOrder: 1, provision: {<blank: {}|blank: {}|blank: {},
  fromImage: {}|fromImage: {library: <l|l|l|l_>, file: <a.iso|a.iso|a.iso|.a|a/b|%256>, <digest:
  "sha<256:%64|512:%128|384:%96|256:a>"|>}|>}}, <{name: <a|b|b>, type: cdrom, bootOrder: <1|2|0>, provision: {blank:
  {}}}||>] --- StoragePoolConfig name: p, volume: {name: v} --- UserVolumeConfig name: v, volumeType: directory

  VirtualMachineConfig name: a, powerState: running, cpu: {count: 1}, memory: {size: 1Gi}, firmware: {type: bios},
  guest: {cloudInit: {<pool: <p|p|p|q>,|pool: p,|> <metaData: "<instance-id: a|a: b|a|{|1: a|# a>",|> <networkConfig:
  "<a: b|a: [>",||> <userData: a|>}} --- StoragePoolConfig name: p, volume: {name: v} --- UserVolumeConfig name: v,
  volumeType: directory

  VirtualMachineProfileConfig name: <a|a|a|a|host|compat-a>, machine: <q35|pc|virt-9.0|pc-q35-9|pc-q35-|x>, cpu: {<mode:
  <host-model|host-passthrough>,|mode: custom, model: <EPYC|EPYC|a b|"">,|mode: custom, model: a,|> <fallback:
  <allow|x>|features: [<{name: <a|a|"">, <policy: force|>},|> <{name: a, policy: forbid}|>]||>}, <timers: {rtc:
  {tickPolicy: delay}, hpet: {enabled: false}}|>

  v1alpha1 machine: {type: controlplane, ca: {crt: YWJj, key: YWJj}}, cluster: {<apiServer: {extraArgs:
  {authentication-token-webhook-version: v1}}|||>} --- KubeAuthenticationWebhookConfig <version: <v1|v1beta1|v2>,||>
  <cacheTTL: <1s|0s|-1s>,||> kubeconfig: "{current-context: <a|a|a|a|b|''>, contexts: [{name: a, context: {cluster:
  <c|c|c|d>}}], clusters: [{name: c, cluster: {server: <s|s|s|s|1|''>, <certificate-authority: a||||>}}], users: [{name:
  u, user: {<token: a|token: a|token: a|exec: {}|tokenFile: a>}}]<}|}|}|}|>"

  v1alpha1 machine: {type: controlplane, ca: {crt: YWJj, key: YWJj}}, cluster: {} --- KubeAuthorizerConfig name:
  <a|a|a|A>, type: <Webhook|Webhook|Node>, <webhook: {<timeout: 3s|connectionInfo: <{type: InClusterConfig}|{type:
  KubeConfigFile}|a|~>>},|> <kubeconfig: "<a|{current-context: a, contexts: [{name: a}], clusters: [{cluster: {server:
  s}}]}>"|>

  v1alpha1 machine: {type: controlplane, ca: {crt: YWJj, key: YWJj}}, cluster: {} --- <KubeFlannelCNIConfig backendType:
  vxlan, <healthzPort: 1,|> extraArgs: [<--healthz-port=1|-healthz-ip|--v=1>]|KubeAPIServerConfig image: a, extraArgs:
  {authentication-token-webhook-cache-ttl: 1m}|KubeTalosAPIAccessConfig allowedRoles:
  ["os:content-library:<reader|writer|admin>"]|EtcdMemberConfig image: a>

  KubeCredentialProviderConfig <configuration: {a: b},|configuration: {a: b},|> configFiles: [<{name:
  <a|a|.a|a/b|'a\b'|"">, content: a},|> <{name: <a|b>}|>]

  ExtensionServiceConfig name: <a|a|a_b-1|A|a.b>, configFiles: [{content: a, mountPath:
  </a|/a|/a/b|a|/|/a/|//a|/a/../b|/ab>}, <{content: a, mountPath: /a}|>]

  KmsgLogConfig name: a, url: "udp://a:1", extraTags: {<a|msg|talos-time>: b}

  EtcFileConfig name:
  <iscsi|iscsi/iscsid.conf|iscsi/initiatorname.iscsi|nvme|nvme/hostid|nvme/hostnqn|nvme/hostid/a|nvme/discovery.conf|a//b|a/|a/./b|a/../hosts>

  TimeSyncConfig <ntp: {servers|ptp: {devices>: [<a|ptp0|/dev/ptp0|/dev/ptp_kvm|/dev/sda|/dev/ptp0/|/dev/a/ptp0>]}

  <HostnameConfig hostname: "<a|a b|a\tb>"|StaticHostConfig name: 10.0.0.1, hostnames: [a, <b|b c>, <d|d
  e>]|ResolverConfig searchDomains: {domains: [<a|a b>]}>

  ResolverConfig hostDNS: {<enabled: <true|false>,|> logLevel: <debug|warn|x|"">}

  KubeSpanConfig filters: {peerEndpoints: ["<10.0.0.0/8|!10.0.0.1|x>"]}

  BGPInstanceConfig name: a, localASN: 1, neighbors: [{link: a, <holdTime: <3s|2s|3.5s|65535s|65536s|-3s>|authPassword:
  <a|%80|%81>|ebgpMultiHop: <1|2|255|256>|gracefulRestart: {<enabled: true,|> <notification: false|>}>}, <{<link:
  b|address: 10.0.0.1>, <authPassword: a|>}|>]

  BondConfig name: a, links: [b, c], bondMode: <active-backup|balance-alb|balance-tlb|balance-rr>, <primary:
  <b|b|d|"">,|> <primaryReselect: always|>

  LinkConfig name: a, addresses: [{address: <10.0.0.1/24|"fd00::1/64">, scope: <global|link|host|site|nowhere>}]

  LinkConfig name: a, routes: [{<destination: <10.0.0.0/8|10.0.0.1/8|"fd00::/8">,|> <gateway: <10.0.0.1|"fd00::1">,|>
  <metric: <1024|5>|table: <main|5>||>}] --- <BlackholeRouteConfig name: <10.0.0.0/8|10.0.0.1/8|0.0.0.0/0|"::/0">,
  <metric: 5|>|VethConfig name: b, peer: {name: c, routes: [{<destination: 10.0.0.0/8|gateway: "fd00::2"|>}]}>

  EthernetConfig name: a, <selector: {match: "<true|link.vxlan.id == 1u|link.mac_vlan.mode == 1|link.bond_master.primary
  == ''|link.wireguard.peers[0].preshared_key_configured|x|>"},|> <flowControl: {<rx: false|>}|>

  NetworkLinkIngressConfig name: <a|a|"">, <destinationAddresses: [<10.0.0.0/8|10.0.0.1/8|"fd00::/8"|""|>]|>

  MacVLANConfig name: a, <parent: b,|parent: b,|> <mode: <bridge|vepa|source>|> --- LinkConfig name: <a|b|b>

  VXLANConfig name: a, <parent: b,|parent: b,|parent: b,|> id: <1|1|16777215|16777216|0>, <local: <10.0.0.1|0.0.0.0>,||>
  <group: <239.0.0.1|"::">,||> <port: <1|0>||>

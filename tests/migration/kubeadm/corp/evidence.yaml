kind: NodeEvidence
node: cp-1
synchronized: yes
reaches:
  '10.0.0.31:2379': refused
  '10.0.0.31:2380': blocked
  '10.0.0.31:6443': refused
  '10.0.0.31:10250': refused
---
kind: NodeEvidence
node: probe
synchronized: yes
reaches:
  '10.0.0.11:2379': open
  '10.0.0.11:2380': open
  '10.0.0.11:6443': open
  '10.0.0.11:10250': open
  '10.0.0.21:10250': open

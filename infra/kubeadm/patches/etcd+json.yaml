# Changes kubeadm's manifest: the image, the program's name, and the user, because kubeadm's files belong to root.
- op: replace
  path: /spec/containers/0/image
  value: quorate:0.5.0
- op: replace
  path: /spec/containers/0/command/0
  value: quorate
- op: add
  path: /spec/containers/0/command/1
  value: member
- op: add
  path: /spec/containers/0/securityContext
  value:
    runAsUser: 0
    runAsGroup: 0
    allowPrivilegeEscalation: false
    capabilities:
      # Hardened nodes give the data directory to etcd:etcd, with the mode 700.
      add: [DAC_OVERRIDE]
      drop: [ALL]
# kubeadm requests 100Mi, which is less than an idle member takes. This suits 100 nodes: see docs/tasks/sizing.md.
- op: add
  path: /spec/containers/0/resources/requests/memory
  value: 512Mi
# Time for a member to transfer its leadership and stop its broker.
- op: add
  path: /spec/terminationGracePeriodSeconds
  value: 60

# A patch for etcd's pod, which tells the member the target of backup-agent.yaml. README.md says how to use it.
spec:
  containers:
    - name: etcd
      env:
        - { name: QUORATE_BACKUP_TARGET, value: /mnt/backups }
        # For a target s3://BUCKET/PREFIX. With the prefix, this file doesn't count for a witness.
        - { name: BACKUP_AWS_SHARED_CREDENTIALS_FILE, value: /etc/kubernetes/pki/etcd/backup-credentials }
      volumeMounts:
        - { name: shares, mountPath: /mnt, readOnly: true, mountPropagation: HostToContainer }
  volumes:
    # The directory above the share, so that the member also starts while the share is down. With S3, remove this volume and its mount.
    - { name: shares, hostPath: { path: /mnt, type: DirectoryOrCreate } }

# A backup agent as a static pod, which runs without the API server. README.md says how to use it.
apiVersion: v1
kind: Pod
metadata:
  name: quorate-backups
  namespace: kube-system
  labels:
    component: quorate-backups
    tier: control-plane
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  containers:
    - name: quorate-backups
      image: REGISTRY/etcd:0.5.0
      command:
        - quorate
        - backup
        - agent
        - --data-dir=/var/lib/etcd
        - --continuous
        - --target=/mnt/backups
        # A new target in S3 needs this key, or --unencrypted.
        # - --encryption-key-file=/etc/kubernetes/pki/etcd/backup.key
      env:
        # For a target s3://BUCKET/PREFIX: the keys, in the format of ~/.aws/credentials.
        - name: AWS_SHARED_CREDENTIALS_FILE
          value: /etc/kubernetes/pki/etcd/backup-credentials
      resources:
        requests:
          cpu: 50m
          memory: 256Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        seccompProfile:
          type: RuntimeDefault
        capabilities:
          # Hardened nodes give the data directory to etcd:etcd, with the mode 700.
          add: [DAC_OVERRIDE]
          drop: [ALL]
      volumeMounts:
        - { name: data, mountPath: /var/lib/etcd, readOnly: true }
        - { name: certificates, mountPath: /etc/kubernetes/pki/etcd, readOnly: true }
        - { name: backups, mountPath: /mnt/backups }
        # A verification or an undo needs room for the whole store.
        - { name: scratch, mountPath: /tmp }
  volumes:
    - { name: data, hostPath: { path: /var/lib/etcd, type: Directory } }
    - { name: certificates, hostPath: { path: /etc/kubernetes/pki/etcd, type: Directory } }
    # The pod waits while this directory is missing. With S3, remove this volume and its mount.
    - { name: backups, hostPath: { path: /mnt/backups, type: Directory } }
    - { name: scratch, emptyDir: {} }

apiVersion: v2
name: quorate
description: A replicated key-value store, compatible with etcd v3
type: application
version: 0.5.0
appVersion: "0.5.0"
# StatefulSets can keep or delete claims since 1.27.
kubeVersion: ">=1.27.0-0"

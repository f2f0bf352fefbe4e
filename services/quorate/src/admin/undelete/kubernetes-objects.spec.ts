import { KeyValue } from "@quorate/client";
import { kubernetesObjectOf } from "./kubernetes-objects";

const OBJECT = '{"apiVersion":"v","kind":"D","metadata":{"uid":"u"}}';

it.each([
  ["/registry/services/api", "10.0.0.1", undefined],
  ["/manifests/pods/shop/web", '{"apiVersion":"v1","kind":"Pod","metadata":{}}', undefined],
  ["/kubernetes.io/pods/shop/web", "k8s:enc:", "/kubernetes.io/ pods"],
  ["/a/b/services/specs/shop/web", OBJECT, "/a/b/ services/specs"],
  ["/a/b/namespaces/shop", OBJECT, "/a/b/ namespaces"],
  ["/k/example.com/databases/shop/db", OBJECT, "/k/ example.com/databases"],
])("the key %s is of Kubernetes only with its format", (key, value, expected) => {
  const revisions = { createRevision: 2, modRevision: 2, version: 1, lease: 0n };
  const found = kubernetesObjectOf(
    new KeyValue({ ...revisions, key: Buffer.from(key), value: Buffer.from(value) }),
  );
  expect(found && `${found.prefix} ${found.path}`).toBe(expected);
});

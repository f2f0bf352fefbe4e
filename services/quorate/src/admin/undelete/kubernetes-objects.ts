/** Reads what an undo must know of a stored Kubernetes object. It is little, so that a plan need not keep or decode the object again. */
import type { KeyValue } from "@quorate/client";
import {
  decodeValue,
  listAt,
  parseRegistryKey,
  pluralOf,
  REGISTRY_PREFIX,
  storedResourceOf,
  textAt,
  valueAt,
  type Json,
  type RegistryKey,
} from "@quorate/kubernetes";

export interface Owner {
  readonly uid: string | undefined;
  /** Where it may be stored: in its dependant's namespace, or outside any. */
  readonly keys: readonly string[];
  /** False for a custom resource, whose definition may choose any plural. It may have none of the `keys` then. */
  readonly isBuiltIn: boolean;
  readonly isController: boolean;
}

/** Of an encrypted object, only the key tells something. */
export interface KubernetesObject extends RegistryKey {
  /** The resource with its group, such as `pods` or `example.com/databases`. */
  readonly path: string;
  readonly isEncrypted: boolean;
  /** The provider and the name of the key, such as `aescbc:v1:key1`. */
  readonly encryptionKey: string | undefined;
  readonly uid: string | undefined;
  /** The objects without which Kubernetes deletes this one. For a volume that may be its claim. */
  readonly owners: readonly Owner[];
  /** Kubernetes marks a namespace, a pod, or an object with finalizers before it deletes the key. */
  readonly isBeingDeleted: boolean;
  /** True for Endpoints and EndpointSlices that a controller fills. */
  readonly listsPods: boolean;
  /** The UID of a volume's claim, or the name of a claim's volume. */
  readonly binding: string | undefined;
  /** What only one Service may have, such as `cluster IP 10.0.0.7` and `node port 30080`. */
  readonly addresses: readonly string[];
  /** True for a Job, or a Pod that does its work once, which is not known to have ended. */
  readonly isUnfinished: boolean;
}

/** They find the end of an unknown prefix. Of the objects outside namespaces, only these two kinds matter to an undo. */
const PATH_IN_NAMESPACE = /(?<=.\/)(?:(?:services|[^/]*\.[^/]*)\/)?[^/]+\/[^/]+\/[^/]+$/;
const PATH_OUTSIDE = /(?<=\/)(?:namespaces|persistentvolumes)\/[^/]+$/;

/**
 * Returns `undefined` for a key that is not of Kubernetes.
 *
 * @param given The API server's prefix, if the user has said that the keys are of Kubernetes. Otherwise the value must show that.
 */
export function kubernetesObjectOf(
  { keyText, value }: KeyValue,
  given?: string,
): KubernetesObject | undefined {
  const stored = decodeValue(value);
  const json = "object" in stored ? stored.object : undefined;
  const uid = textAt(json, "metadata", "uid");
  const isUsual = keyText.startsWith(REGISTRY_PREFIX);
  const isManifest = stored.format === "json" && !isUsual && uid === undefined;
  if (given === undefined && (stored.format === "other" || isManifest)) return undefined;
  const ending = PATH_OUTSIDE.test(keyText) ? PATH_OUTSIDE : PATH_IN_NAMESPACE;
  const prefix = given ?? (isUsual ? REGISTRY_PREFIX : keyText.replace(ending, ""));
  const key = parseRegistryKey(keyText, prefix);
  if (key === undefined) return undefined;
  const path = key.group === undefined ? key.resource : `${key.group}/${key.resource}`;
  const isEncrypted = stored.format === "encrypted";
  const owners = ownersOf(key, path, json);
  return {
    ...key,
    path,
    isEncrypted,
    encryptionKey: isEncrypted ? stored.keyName : undefined,
    uid,
    owners,
    isBeingDeleted: textAt(json, "metadata", "deletionTimestamp") !== undefined,
    listsPods:
      path === "endpointslices" ? owners.length > 0 : path === "services/endpoints" && isFilled(json),
    binding: bindingOf(path, json),
    addresses: path === "services/specs" ? addressesOf(valueAt(json, "spec")) : [],
    isUnfinished: path === "jobs" ? !hasEnded(json) : path === "pods" && (isEncrypted || isStillToRun(json)),
  };
}

function ownersOf({ prefix, namespace: own }: RegistryKey, path: string, json: Json | undefined): Owner[] {
  const ownerOf = (reference: Json, apiVersion: string, kind: string): Owner => {
    const stored = storedResourceOf(apiVersion, kind);
    const resources = stored ? [stored] : [`${apiVersion.split("/")[0]}/${pluralOf(kind)}`, pluralOf(kind)];
    const name = textAt(reference, "name") ?? "";
    const namespace = textAt(reference, "namespace") ?? own;
    const names = namespace === undefined ? [name] : [`${namespace}/${name}`, name];
    return {
      uid: textAt(reference, "uid"),
      keys: resources.flatMap((resource) => names.map((one) => `${prefix}${resource}/${one}`)),
      isBuiltIn: stored !== undefined,
      isController: valueAt(reference, "controller") === true,
    };
  };
  const claim = path === "persistentvolumes" ? valueAt(json, "spec", "claimRef") : undefined;
  if (textAt(claim, "uid") && textAt(json, "spec", "persistentVolumeReclaimPolicy") !== "Retain")
    return [ownerOf(claim!, "v1", "PersistentVolumeClaim")];
  return listAt(json, "metadata", "ownerReferences").map((reference) =>
    ownerOf(reference, textAt(reference, "apiVersion") ?? "", textAt(reference, "kind") ?? ""),
  );
}

/** The controller of Endpoints leaves a label since Kubernetes 1.33, and an annotation after most changes. */
function isFilled(endpoints: Json | undefined): boolean {
  const label = valueAt(endpoints, "metadata", "labels", "endpoints.kubernetes.io/managed-by");
  const trigger = valueAt(
    endpoints,
    "metadata",
    "annotations",
    "endpoints.kubernetes.io/last-change-trigger-time",
  );
  return (label ?? trigger) !== undefined;
}

function bindingOf(path: string, json: Json | undefined): string | undefined {
  if (path === "persistentvolumes") return textAt(json, "spec", "claimRef", "uid");
  return path === "persistentvolumeclaims" ? textAt(json, "spec", "volumeName") : undefined;
}

function addressesOf(spec: Json | undefined): string[] {
  const ips = new Set([valueAt(spec, "clusterIP"), ...listAt(spec, "clusterIPs")]);
  const ports = listAt(spec, "ports").map((port) => valueAt(port, "nodePort"));
  return [
    ...[...ips].flatMap((ip) => (typeof ip === "string" && ip && ip !== "None" ? `cluster IP ${ip}` : [])),
    ...[...new Set([...ports, valueAt(spec, "healthCheckNodePort")])].flatMap((port) =>
      typeof port === "number" && port > 0 ? `node port ${port}` : [],
    ),
  ];
}

function hasEnded(job: Json | undefined): boolean {
  return listAt(job, "status", "conditions").some(
    (condition) =>
      ["Complete", "Failed"].includes(textAt(condition, "type") ?? "") &&
      textAt(condition, "status") === "True",
  );
}

/** False for a Pod that runs always, or has ended. */
function isStillToRun(pod: Json | undefined): boolean {
  const isService = (textAt(pod, "spec", "restartPolicy") ?? "Always") === "Always";
  return !isService && !["Succeeded", "Failed"].includes(textAt(pod, "status", "phase") ?? "");
}

/**
 * Extracts what an undo needs to know about a stored Kubernetes object. The summary is small, so a plan
 * doesn't have to keep the object or decode it again.
 */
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

export interface ObjectOwner {
  readonly uid: string | undefined;
  /** The keys under which the owner may be stored: in its dependant's namespace, or cluster-scoped. */
  readonly keys: readonly string[];
  /**
   * False for a custom resource. Its definition may choose any plural, so its real key may not be among
   * `keys`.
   */
  readonly isBuiltIn: boolean;
  readonly isController: boolean;
}

/**
 * What an undo knows about a Kubernetes object. For an encrypted object, only the fields from its key are
 * known.
 */
export interface KubernetesObject extends RegistryKey {
  /** The resource with its group, such as `pods` or `example.com/databases`. */
  readonly path: string;
  readonly isEncrypted: boolean;
  /** The provider and the name of the key, such as `aescbc:v1:key1`. */
  readonly encryptionKey: string | undefined;
  readonly uid: string | undefined;
  /** The objects without which Kubernetes deletes this one. For a PersistentVolume, that may be its claim. */
  readonly owners: readonly ObjectOwner[];
  /**
   * True if the object has a `deletionTimestamp`. Kubernetes sets it on a namespace, a pod, or an object with
   * finalizers before it deletes the key.
   */
  readonly isBeingDeleted: boolean;
  /** True for Endpoints and EndpointSlices that a controller fills. */
  readonly listsPods: boolean;
  /** The UID of a volume's claim, or the name of a claim's volume. */
  readonly binding: string | undefined;
  /** The addresses that no other Service may have, such as `cluster IP 10.0.0.7` and `node port 30080`. */
  readonly addresses: readonly string[];
  /** True for a Job or a run-to-completion Pod that is not known to have finished. */
  readonly isUnfinished: boolean;
}

/**
 * These patterns match the part of a key after the API server's prefix, if that prefix is unknown. Of the
 * cluster-scoped objects, only namespaces and volumes matter to an undo.
 */
const NAMESPACED_PATH = /(?<=.\/)(?:(?:services|[^/]*\.[^/]*)\/)?[^/]+\/[^/]+\/[^/]+$/;
const CLUSTER_SCOPED_PATH = /(?<=\/)(?:namespaces|persistentvolumes)\/[^/]+$/;

/**
 * Summarizes the Kubernetes object in a key. Returns `undefined` for a key that Kubernetes didn't write.
 *
 * @param knownPrefix The API server's prefix, if the user has said that these are Kubernetes keys. Otherwise
 *   the value must show that.
 */
export function kubernetesObjectOf(
  { keyText, value }: KeyValue,
  knownPrefix?: string,
): KubernetesObject | undefined {
  const stored = decodeValue(value);
  const json = "object" in stored ? stored.object : undefined;
  const uid = textAt(json, "metadata", "uid");
  const hasDefaultPrefix = keyText.startsWith(REGISTRY_PREFIX);
  const isManifest = stored.format === "json" && !hasDefaultPrefix && uid === undefined;
  if (knownPrefix === undefined && (stored.format === "other" || isManifest)) return undefined;
  const pathPattern = CLUSTER_SCOPED_PATH.test(keyText) ? CLUSTER_SCOPED_PATH : NAMESPACED_PATH;
  const prefix = knownPrefix ?? (hasDefaultPrefix ? REGISTRY_PREFIX : keyText.replace(pathPattern, ""));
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
      path === "endpointslices"
        ? owners.length > 0
        : path === "services/endpoints" && isControllerManaged(json),
    binding: bindingOf(path, json),
    addresses: path === "services/specs" ? addressesOf(valueAt(json, "spec")) : [],
    isUnfinished: path === "jobs" ? !hasEnded(json) : path === "pods" && (isEncrypted || isStillToRun(json)),
  };
}

function ownersOf(
  { prefix, namespace: ownNamespace }: RegistryKey,
  path: string,
  json: Json | undefined,
): ObjectOwner[] {
  const ownerOf = (reference: Json, apiVersion: string, kind: string): ObjectOwner => {
    const stored = storedResourceOf(apiVersion, kind);
    const resources = stored ? [stored] : [`${apiVersion.split("/")[0]}/${pluralOf(kind)}`, pluralOf(kind)];
    const name = textAt(reference, "name") ?? "";
    const namespace = textAt(reference, "namespace") ?? ownNamespace;
    const names = namespace === undefined ? [name] : [`${namespace}/${name}`, name];
    return {
      uid: textAt(reference, "uid"),
      keys: resources.flatMap((resource) =>
        names.map((qualifiedName) => `${prefix}${resource}/${qualifiedName}`),
      ),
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

/**
 * Returns true if a controller maintains this Endpoints object. It leaves a label since Kubernetes 1.33, and
 * an annotation after most changes.
 */
function isControllerManaged(endpoints: Json | undefined): boolean {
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

/**
 * Returns true for a run-to-completion Pod that hasn't finished. A Pod that is always restarted doesn't
 * count.
 */
function isStillToRun(pod: Json | undefined): boolean {
  const isService = (textAt(pod, "spec", "restartPolicy") ?? "Always") === "Always";
  return !isService && !["Succeeded", "Failed"].includes(textAt(pod, "status", "phase") ?? "");
}

/**
 * Extracts what `quorate undelete` needs to know about a stored Kubernetes object. The summary is small, so
 * the undo plan doesn't have to keep the whole object or decode it again.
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

/** An owner of a Kubernetes object, usually from the object's `ownerReferences`. */
export interface ObjectOwner {
  readonly uid: string | undefined;
  /**
   * The etcd keys under which the owner may be stored. There are several, because the owner may be in the
   * owned object's namespace or be cluster-scoped.
   */
  readonly keys: readonly string[];
  /**
   * False if the owner is a custom resource. A custom resource definition may choose any plural name, so the
   * owner's real key may be missing from `keys`.
   */
  readonly isBuiltIn: boolean;
  /** True if the owner reference has `controller: true`, so that this owner manages the object. */
  readonly isController: boolean;
}

/**
 * What `quorate undelete` knows about a Kubernetes object. For an encrypted object, only the fields that can
 * be parsed from its etcd key are known.
 */
export interface KubernetesObject extends RegistryKey {
  /**
   * The kind of resource as it appears in the etcd key, with its API group if it has one. Examples: `pods`,
   * `example.com/databases`.
   */
  readonly path: string;
  readonly isEncrypted: boolean;
  /**
   * For an encrypted object, the encryption provider and the name of the encryption key, such as
   * `aescbc:v1:key1`.
   */
  readonly encryptionKey: string | undefined;
  readonly uid: string | undefined;
  /**
   * The owners of this object. Kubernetes deletes the object when they are all gone. A PersistentVolume's
   * claim may count as its owner.
   */
  readonly owners: readonly ObjectOwner[];
  /**
   * True if the object has a `deletionTimestamp`. Kubernetes sets it on a namespace, a pod, or an object with
   * finalizers before it deletes the key.
   */
  readonly isBeingDeleted: boolean;
  /** True for Endpoints and EndpointSlices that a Kubernetes controller fills with the addresses of pods. */
  readonly isControllerManagedEndpoints: boolean;
  /**
   * For a PersistentVolume, the UID of the claim bound to it. For a PersistentVolumeClaim, the name of the
   * volume bound to it.
   */
  readonly volumeBinding: string | undefined;
  /**
   * For a Service, the addresses that no other Service may have, such as `cluster IP 10.0.0.7` and
   * `node port 30080`.
   */
  readonly addresses: readonly string[];
  /** True for a Job or a run-to-completion Pod that is not known to have finished. */
  readonly isUnfinished: boolean;
}

/**
 * The two patterns below match the end of the etcd key of a Kubernetes object. If the API server's key prefix
 * is unknown, removing the match from a key leaves that prefix. The cluster-scoped pattern covers only
 * namespaces and volumes, because `quorate undelete` needs no other cluster-scoped objects.
 */
const NAMESPACED_KEY_PATTERN = /(?<=.\/)(?:(?:services|[^/]*\.[^/]*)\/)?[^/]+\/[^/]+\/[^/]+$/;
const CLUSTER_SCOPED_KEY_PATTERN = /(?<=\/)(?:namespaces|persistentvolumes)\/[^/]+$/;

/**
 * Summarizes the Kubernetes object that is stored in a key-value. Returns `undefined` for a key that
 * Kubernetes didn't write.
 *
 * @param knownPrefix The API server's key prefix, if the user has said that these are Kubernetes keys.
 *   Without it, the value itself must look like a Kubernetes object.
 */
export function kubernetesObjectOf(
  { keyText, value }: KeyValue,
  knownPrefix?: string,
): KubernetesObject | undefined {
  const decodedValue = decodeValue(value);
  const decodedObject = "object" in decodedValue ? decodedValue.object : undefined;
  const uid = textAt(decodedObject, "metadata", "uid");
  const hasDefaultPrefix = keyText.startsWith(REGISTRY_PREFIX);
  const isUserStoredManifest = decodedValue.format === "json" && !hasDefaultPrefix && uid === undefined;
  if (knownPrefix === undefined && (decodedValue.format === "other" || isUserStoredManifest))
    return undefined;
  const pathPattern = CLUSTER_SCOPED_KEY_PATTERN.test(keyText)
    ? CLUSTER_SCOPED_KEY_PATTERN
    : NAMESPACED_KEY_PATTERN;
  const prefix = knownPrefix ?? (hasDefaultPrefix ? REGISTRY_PREFIX : keyText.replace(pathPattern, ""));
  const registryKey = parseRegistryKey(keyText, prefix);
  if (registryKey === undefined) return undefined;
  const resourcePath =
    registryKey.group === undefined ? registryKey.resource : `${registryKey.group}/${registryKey.resource}`;
  const isEncrypted = decodedValue.format === "encrypted";
  const owners = ownersOf(registryKey, resourcePath, decodedObject);
  return {
    ...registryKey,
    path: resourcePath,
    isEncrypted,
    encryptionKey: isEncrypted ? decodedValue.keyName : undefined,
    uid,
    owners,
    isBeingDeleted: textAt(decodedObject, "metadata", "deletionTimestamp") !== undefined,
    isControllerManagedEndpoints:
      resourcePath === "endpointslices"
        ? owners.length > 0
        : resourcePath === "services/endpoints" && isControllerManaged(decodedObject),
    volumeBinding: readVolumeBinding(resourcePath, decodedObject),
    addresses: resourcePath === "services/specs" ? listServiceAddresses(valueAt(decodedObject, "spec")) : [],
    isUnfinished:
      resourcePath === "jobs"
        ? !hasJobFinished(decodedObject)
        : resourcePath === "pods" && (isEncrypted || isUnfinishedBatchPod(decodedObject)),
  };
}

function ownersOf(
  { prefix, namespace: ownNamespace }: RegistryKey,
  resourcePath: string,
  decodedObject: Json | undefined,
): ObjectOwner[] {
  const toObjectOwner = (reference: Json, apiVersion: string, kind: string): ObjectOwner => {
    const builtInResource = storedResourceOf(apiVersion, kind);
    const possibleResources = builtInResource
      ? [builtInResource]
      : [`${apiVersion.split("/")[0]}/${pluralOf(kind)}`, pluralOf(kind)];
    const name = textAt(reference, "name") ?? "";
    const namespace = textAt(reference, "namespace") ?? ownNamespace;
    const possibleNames = namespace === undefined ? [name] : [`${namespace}/${name}`, name];
    return {
      uid: textAt(reference, "uid"),
      keys: possibleResources.flatMap((resource) =>
        possibleNames.map((qualifiedName) => `${prefix}${resource}/${qualifiedName}`),
      ),
      isBuiltIn: builtInResource !== undefined,
      isController: valueAt(reference, "controller") === true,
    };
  };
  const volumeClaimRef =
    resourcePath === "persistentvolumes" ? valueAt(decodedObject, "spec", "claimRef") : undefined;
  if (
    textAt(volumeClaimRef, "uid") &&
    textAt(decodedObject, "spec", "persistentVolumeReclaimPolicy") !== "Retain"
  )
    return [toObjectOwner(volumeClaimRef!, "v1", "PersistentVolumeClaim")];
  return listAt(decodedObject, "metadata", "ownerReferences").map((reference) =>
    toObjectOwner(reference, textAt(reference, "apiVersion") ?? "", textAt(reference, "kind") ?? ""),
  );
}

/**
 * Returns true if a Kubernetes controller maintains this Endpoints object. The controller sets a label (since
 * Kubernetes 1.33), and an annotation after most changes.
 */
function isControllerManaged(endpoints: Json | undefined): boolean {
  const managedByLabel = valueAt(endpoints, "metadata", "labels", "endpoints.kubernetes.io/managed-by");
  const triggerTimeAnnotation = valueAt(
    endpoints,
    "metadata",
    "annotations",
    "endpoints.kubernetes.io/last-change-trigger-time",
  );
  return (managedByLabel ?? triggerTimeAnnotation) !== undefined;
}

function readVolumeBinding(resourcePath: string, decodedObject: Json | undefined): string | undefined {
  if (resourcePath === "persistentvolumes") return textAt(decodedObject, "spec", "claimRef", "uid");
  return resourcePath === "persistentvolumeclaims" ? textAt(decodedObject, "spec", "volumeName") : undefined;
}

function listServiceAddresses(spec: Json | undefined): string[] {
  const ips = new Set([valueAt(spec, "clusterIP"), ...listAt(spec, "clusterIPs")]);
  const nodePorts = listAt(spec, "ports").map((port) => valueAt(port, "nodePort"));
  return [
    ...[...ips].flatMap((ip) => (typeof ip === "string" && ip && ip !== "None" ? `cluster IP ${ip}` : [])),
    ...[...new Set([...nodePorts, valueAt(spec, "healthCheckNodePort")])].flatMap((port) =>
      typeof port === "number" && port > 0 ? `node port ${port}` : [],
    ),
  ];
}

function hasJobFinished(job: Json | undefined): boolean {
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
function isUnfinishedBatchPod(pod: Json | undefined): boolean {
  const isAlwaysRestarted = (textAt(pod, "spec", "restartPolicy") ?? "Always") === "Always";
  return !isAlwaysRestarted && !["Succeeded", "Failed"].includes(textAt(pod, "status", "phase") ?? "");
}

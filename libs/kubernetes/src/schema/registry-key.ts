/**
 * Parses the keys of Kubernetes objects. A key gives the resource, namespace and name even if the value is
 * encrypted.
 */
import { KINDS } from "./api-types";

export const REGISTRY_PREFIX = "/registry/";

/** The parts of the key under which an API server stores an object. */
export interface RegistryKey {
  /** The start of all keys of the API server. It ends with a slash. */
  readonly prefix: string;
  /**
   * The API group, if the key contains one. Only the keys of custom resources, CustomResourceDefinitions and
   * APIServices do.
   */
  readonly group: string | undefined;
  /** The resource as it appears in the key, such as `pods`, `ingress` or `services/specs`. */
  readonly resource: string;
  /** The namespace. `undefined` for a cluster-scoped object. */
  readonly namespace: string | undefined;
  readonly name: string;
}

/** The key paths of the Kubernetes kinds that aren't stored under the plural of their name, by kind. */
const IRREGULAR_KEY_PATHS: ReadonlyMap<string, string> = new Map([
  ["Service", "services/specs"],
  ["Endpoints", "services/endpoints"],
  ["ReplicationController", "controllers"],
  ["Node", "minions"],
  ["Ingress", "ingress"],
  ["CustomResourceDefinition", "apiextensions.k8s.io/customresourcedefinitions"],
  ["APIService", "apiregistration.k8s.io/apiservices"],
]);
/** The built-in kinds that are stored as JSON, and so aren't in the generated protobuf schema. */
const JSON_KINDS = [
  "apiextensions.k8s.io/v1 CustomResourceDefinition",
  "apiregistration.k8s.io/v1 APIService",
];

/** kubectl's abbreviations for kinds, as a comma-separated list of `ABBREVIATION KIND`. */
const SHORT_NAMES =
  "cj CronJob,cm ConfigMap,crd CustomResourceDefinition,csr CertificateSigningRequest,deploy Deployment,ds DaemonSet,ep Endpoints," +
  "ev Event,hpa HorizontalPodAutoscaler,ing Ingress,limits LimitRange,netpol NetworkPolicy,no Node,ns Namespace,pc PriorityClass," +
  "pdb PodDisruptionBudget,po Pod,pv PersistentVolume,pvc PersistentVolumeClaim,quota ResourceQuota,rc ReplicationController," +
  "rs ReplicaSet,sa ServiceAccount,sc StorageClass,sts StatefulSet,svc Service";

let builtInKindIndex:
  { readonly kindByPath: Map<string, string>; readonly pathByKind: Map<string, string> } | undefined;

/**
 * Splits the key of an object into its parts. After the prefix, the key of an object is
 * `[GROUP/]RESOURCE/[NAMESPACE/]NAME`. Groups have a dot, and resources don't. Services and endpoints are
 * below `services/`. Returns `undefined` for any other key.
 */
export function parseRegistryKey(key: string, prefix = REGISTRY_PREFIX): RegistryKey | undefined {
  if (!key.startsWith(prefix)) return undefined;
  const parts = key.slice(prefix.length).split("/");
  const group = parts[0]!.includes(".") ? parts.shift() : undefined;
  const resource = parts.splice(0, group === undefined && parts[0] === "services" ? 2 : 1).join("/");
  const name = parts.pop();
  if (name === undefined || parts.length > 1) return undefined;
  return { prefix, group, resource, namespace: parts[0], name };
}

/** True for the objects in a namespace, and for the Namespace object itself. */
export function isInNamespace(key: RegistryKey, namespace: string): boolean {
  return key.namespace === namespace || (storedPathOf(key) === "namespaces" && key.name === namespace);
}

/** Returns true if Kubernetes accepts this as the name of a namespace. */
export function isNamespaceName(name: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(name);
}

/**
 * Returns the built-in kind that is stored under a key. Returns `undefined` for a custom resource, because
 * the key doesn't reveal its kind. Only the stored value or the CustomResourceDefinition does.
 */
export function builtInKindOf(key: RegistryKey): string | undefined {
  return builtInKinds().kindByPath.get(storedPathOf(key));
}

/**
 * Returns the path under which a built-in kind is stored, such as `deployments`. In a key, the path comes
 * after the prefix and before the namespace or name. Returns `undefined` if the kind isn't built in.
 */
export function storedResourceOf(apiVersion: string, kind: string): string | undefined {
  return builtInKinds().pathByKind.get(`${groupOf(apiVersion)} ${kind}`);
}

/**
 * Finds a built-in kind by a name that kubectl accepts, such as `Deployment`, `deployments`, `deploy` or
 * `deployments.apps`.
 *
 * @returns The kind, and the path under which its objects are stored in keys, such as `deployments`.
 */
export function builtInKindNamed(
  kubectlName: string,
): { readonly kind: string; readonly path: string } | undefined {
  const [name, ...groupParts] = kubectlName.toLowerCase().split(".");
  const abbreviations = SHORT_NAMES.split(",");
  for (const [groupAndKind, path] of builtInKinds().pathByKind) {
    const [group, kind = ""] = groupAndKind.split(" ");
    const matchesName =
      name === kind.toLowerCase() || name === pluralOf(kind) || abbreviations.includes(`${name} ${kind}`);
    if (matchesName && (groupParts.length === 0 || groupParts.join(".") === group)) return { kind, path };
  }
  return undefined;
}

/**
 * Returns the resource name that the Kubernetes API and kubectl use. It can differ from the name in the key:
 * `nodes` are stored under `minions`.
 */
export function apiResourceOf(key: RegistryKey): string {
  const kind = builtInKindOf(key);
  return kind === undefined ? key.resource : pluralOf(kind);
}

/**
 * Returns the plural resource name of a kind by Kubernetes' convention, such as `pods` for `Pod`. A
 * CustomResourceDefinition may declare a different plural.
 */
export function pluralOf(kind: string): string {
  if (kind === "Endpoints") return "endpoints";
  const stem = kind.toLowerCase().replace(/(?<=[^aeiou])y$/, "ie");
  return /(?:s|x|ch|sh)$/.test(stem) ? `${stem}es` : `${stem}s`;
}

function storedPathOf({ group, resource }: RegistryKey): string {
  return group === undefined ? resource : `${group}/${resource}`;
}

function groupOf(apiVersion: string): string {
  return apiVersion.slice(0, Math.max(0, apiVersion.indexOf("/")));
}

function builtInKinds(): NonNullable<typeof builtInKindIndex> {
  if (builtInKindIndex !== undefined) return builtInKindIndex;
  builtInKindIndex = { kindByPath: new Map(), pathByKind: new Map() };
  for (const name of [...Object.keys(KINDS), ...JSON_KINDS]) {
    const [apiVersion = "", kind = ""] = name.split(" ");
    const path = IRREGULAR_KEY_PATHS.get(kind) ?? pluralOf(kind);
    builtInKindIndex.kindByPath.set(path, kind);
    builtInKindIndex.pathByKind.set(`${groupOf(apiVersion)} ${kind}`, path);
  }
  return builtInKindIndex;
}

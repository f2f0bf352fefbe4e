/**
 * The kinds of objects in the test's namespaces: where the API serves them, and where the store keeps them.
 */

const RESOURCES = {
  Namespace: { apiVersion: "v1", plural: "namespaces" },
  PersistentVolume: { apiVersion: "v1", plural: "persistentvolumes" },
  ConfigMap: { apiVersion: "v1", plural: "configmaps" },
  Secret: { apiVersion: "v1", plural: "secrets" },
  ServiceAccount: { apiVersion: "v1", plural: "serviceaccounts" },
  Event: { apiVersion: "v1", plural: "events" },
  Pod: { apiVersion: "v1", plural: "pods" },
  PersistentVolumeClaim: { apiVersion: "v1", plural: "persistentvolumeclaims" },
  Service: { apiVersion: "v1", plural: "services", stored: "services/specs" },
  Endpoints: { apiVersion: "v1", plural: "endpoints", stored: "services/endpoints" },
  EndpointSlice: { apiVersion: "discovery.k8s.io/v1", plural: "endpointslices" },
  StatefulSet: { apiVersion: "apps/v1", plural: "statefulsets" },
  ControllerRevision: { apiVersion: "apps/v1", plural: "controllerrevisions" },
  Deployment: { apiVersion: "apps/v1", plural: "deployments" },
  ReplicaSet: { apiVersion: "apps/v1", plural: "replicasets" },
  Job: { apiVersion: "batch/v1", plural: "jobs" },
  Widget: { apiVersion: "example.com/v1", plural: "widgets", stored: "example.com/widgets" },
} as const;

export type Kind = keyof typeof RESOURCES;

const isNamespaced = (kind: Kind): boolean => kind !== "Namespace" && kind !== "PersistentVolume";

export const NAMESPACED_KINDS = (Object.keys(RESOURCES) as Kind[]).filter(isNamespaced);

export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: Kind;
  readonly name: string;
  readonly uid: string;
}

export interface Manifest {
  readonly kind: Kind;
  readonly metadata: { readonly name: string; readonly [field: string]: unknown };
  readonly [field: string]: unknown;
}

/** The fields that the test reads, of all kinds together. */
export interface ApiObject {
  readonly kind: Kind;
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly generation?: number;
    readonly deletionTimestamp?: string;
    readonly ownerReferences?: readonly OwnerReference[];
  };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: {
    readonly replicas?: number;
    readonly volumeName?: string;
    readonly claimRef?: { readonly uid: string };
  };
  readonly status?: {
    readonly phase?: string;
    readonly completionTime?: string;
    readonly observedGeneration?: number;
    readonly replicas?: number;
    readonly readyReplicas?: number;
  };
}

/** Objects by their keys in the store. */
export type Objects = ReadonlyMap<string, ApiObject>;

export function apiVersionOf(kind: Kind): string {
  return RESOURCES[kind].apiVersion;
}

export function collectionPath(kind: Kind, namespace: string): string {
  const { apiVersion, plural } = RESOURCES[kind];
  const group = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion}`;
  return isNamespaced(kind) ? `${group}/namespaces/${namespace}/${plural}` : `${group}/${plural}`;
}

export function keyOf(kind: Kind, namespace: string, name: string): string {
  const resource = RESOURCES[kind];
  const directory = "stored" in resource ? resource.stored : resource.plural;
  return `/registry/${directory}/${isNamespaced(kind) ? `${namespace}/` : ""}${name}`;
}

export function ownersOf({ metadata }: ApiObject): readonly OwnerReference[] {
  return metadata.ownerReferences ?? [];
}

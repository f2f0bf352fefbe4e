/** What the key of a Kubernetes object tells. That works with encrypted values too. */
import type { KeyValue } from "@quorate/client";
import {
  claimOfVolume,
  isBeingDeleted,
  isOfApiServer,
  metaOf,
  type OwnerReference,
} from "./kubernetes-values";

export const KUBERNETES_PREFIX = "/registry/";

/** Where an API server keeps an object. */
export interface ObjectPlace {
  /** Such as `pods`. */
  readonly resource: string;
  /** Only the keys of custom resources, and of a few built-in ones, have it. */
  readonly group: string | undefined;
}

export interface ObjectKey extends ObjectPlace {
  /** Of all keys of the API server. It ends with a slash. */
  readonly prefix: string;
  /** `undefined` for an object of the whole cluster. */
  readonly namespace: string | undefined;
  readonly name: string;
}

/** The groups whose keys don't name them, and the kinds whose keys don't use their plural. */
const BUILT_IN_GROUPS = ["", "apps", "batch"];
const SPECIAL_RESOURCES: Readonly<Record<string, string>> = {
  Service: "services/specs",
  Endpoints: "services/endpoints",
  ReplicationController: "controllers",
  Node: "minions",
};

/** They find the end of an unknown prefix. Of the objects outside namespaces, only these two kinds matter to an undo. */
const PATH_IN_NAMESPACE = /(?<=.\/)(?:(?:services|[^/]*\.[^/]*)\/)?[^/]+\/[^/]+\/[^/]+$/;
const PATH_OUTSIDE = /(?<=\/)(?:namespaces|persistentvolumes)\/[^/]+$/;
/** Resources without a controller that would create objects for them. They seldom own anything. */
const PASSIVE: ReadonlySet<string> = new Set([
  ...[
    "configmaps",
    "secrets",
    "persistentvolumeclaims",
    "persistentvolumes",
    "controllerrevisions",
    "events",
    "leases",
  ],
  ...["endpointslices", "services/endpoints", "roles", "rolebindings"],
]);

/**
 * After the prefix, the key of an object is `[GROUP/]RESOURCE/[NAMESPACE/]NAME`. Groups have a dot, and resources don't. Services and
 * endpoints are below `services/`.
 */
function splitPath(path: string): Omit<ObjectKey, "prefix"> | undefined {
  const parts = path.split("/");
  const first = parts[0]!.includes(".") || parts[0] === "services" ? parts.shift() : undefined;
  if (parts.length !== 2 && parts.length !== 3) return undefined;
  const [resource, name] = [parts.shift()!, parts.pop()!];
  const place =
    first === "services"
      ? { resource: `services/${resource}`, group: undefined }
      : { resource, group: first };
  return { ...place, namespace: parts[0], name };
}

/**
 * Tells whether an object is a namespace or lies in it.
 *
 * @param path The key without the API server's prefix.
 * @returns `undefined` for all other keys.
 */
export function placeInNamespace(path: string, namespace: string): ObjectPlace | undefined {
  const found = splitPath(path);
  if (found === undefined || (found.namespace !== namespace && path !== `namespaces/${namespace}`))
    return undefined;
  return { resource: found.resource, group: found.group };
}

/**
 * `undefined` for a key that is not of Kubernetes.
 *
 * @param given The API server's prefix, if the user has said that the keys are of Kubernetes. Otherwise the value must show that.
 */
export function objectKeyOf({ keyText, value }: KeyValue, given?: string): ObjectKey | undefined {
  const isUsual = keyText.startsWith(KUBERNETES_PREFIX);
  if (given === undefined && !isOfApiServer(value, isUsual)) return undefined;
  const prefix =
    given ??
    (isUsual
      ? KUBERNETES_PREFIX
      : keyText.replace(PATH_OUTSIDE.test(keyText) ? PATH_OUTSIDE : PATH_IN_NAMESPACE, ""));
  const path = keyText.slice(prefix.length);
  return {
    prefix,
    ...(splitPath(path) ?? { resource: "", group: undefined, namespace: undefined, name: path }),
  };
}

export function isPassive({ resource }: ObjectKey): boolean {
  return PASSIVE.has(resource);
}

/** The objects without which Kubernetes deletes this one. For a volume that may be its claim. `undefined` if the value can't be read. */
export function ownersOf({ resource }: ObjectKey, value: Uint8Array): readonly OwnerReference[] | undefined {
  const claim = resource === "persistentvolumes" ? claimOfVolume(value) : undefined;
  return claim?.deletesVolume === true ? [claim] : metaOf(value)?.owners;
}

/**
 * Returns the keys at which an owner may be stored: in its dependant's namespace, or outside any.
 *
 * `isCertain` is false for a custom resource, whose definition may choose any plural.
 */
export function keysOfOwner(
  { prefix, namespace: own }: ObjectKey,
  { apiVersion, kind, name, namespace = own }: OwnerReference,
): { readonly keys: readonly string[]; readonly isCertain: boolean } {
  const group = apiVersion.includes("/") ? apiVersion.split("/")[0]! : "";
  const isCertain = BUILT_IN_GROUPS.includes(group);
  const plural =
    kind
      .toLowerCase()
      .replace(/(?<=[^aeiou])y$/, "ie")
      .replace(/(?<=s|x|ch|sh)$/, "e") + "s";
  const resources = isCertain ? [SPECIAL_RESOURCES[kind] ?? plural] : [`${group}/${plural}`, plural];
  const names = namespace === undefined ? [name] : [`${namespace}/${name}`, name];
  return {
    keys: resources.flatMap((resource) => names.map((one) => `${prefix}${resource}/${one}`)),
    isCertain,
  };
}

/**
 * Returns the keys of the objects that may control this one, by the names that built-in controllers give: `data-db-0` is a claim of the
 * StatefulSet `db`. They find the owner of an encrypted object, and also the controller that would replace an object which it doesn't own.
 */
export function keysOfNamesakes({ prefix, group, resource, namespace, name }: ObjectKey): string[] {
  if (namespace === undefined || group !== undefined) return [];
  const stem = name.replace(/-[^-]+$/, "");
  const at = (names: readonly string[], ...resources: string[]): string[] =>
    resources.flatMap((owner) => names.map((one) => `${prefix}${owner}/${namespace}/${one}`));
  switch (resource) {
    case "persistentvolumeclaims": {
      // Both the template's name and the StatefulSet's may have dashes.
      const tails = stem.split("-").map((_, from, parts) => parts.slice(from).join("-"));
      return /-\d+$/.test(name) ? at(tails.slice(1), "statefulsets") : [];
    }
    case "pods":
      return stem === name
        ? []
        : at([stem], "statefulsets", "replicasets", "daemonsets", "jobs", "controllers");
    case "controllerrevisions":
      return at([stem], "statefulsets", "daemonsets");
    case "replicasets":
      return stem === name ? [] : at([stem], "deployments");
    case "jobs":
      return /-\d+$/.test(name) ? at([stem], "cronjobs") : [];
    case "endpointslices":
      return at([stem], "services/specs");
    case "services/endpoints":
      return at([name], "services/specs");
    default:
      return [];
  }
}

/** The rule of Kubernetes for such names. */
export function isNamespaceName(name: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(name);
}

/** Returns a warning if Kubernetes will or may delete some of these values again. @param remedy How to get earlier values. */
export function deletionWarning(keyValues: readonly KeyValue[], remedy: string): string | undefined {
  const marked = keyValues.filter(({ value }) => isBeingDeleted(value));
  const [first] = marked;
  if (first === undefined) return undefined;
  const which =
    marked.length === 1 ? `${first.keyText} has` : `${first.keyText} and ${marked.length - 1} more have`;
  return `${which} a deletionTimestamp, so Kubernetes will delete ${marked.length === 1 ? "it" : "them"} again. ${remedy}`;
}

/** The flags of `quorate changes` that select the keys to read. */
import { afterPrefix, decodeUtf8, utf8 } from "@quorate/base";
import { between, everyKey, exactly, prefix, type KeyRange } from "@quorate/client";
import {
  builtInKindNamed,
  builtInKindOf,
  isInNamespace,
  isNamespaceName,
  noiseOfKey,
  parseRegistryKey,
  pluralOf,
  REGISTRY_PREFIX,
  type RegistryKey,
} from "@quorate/kubernetes";
import { keyRange, refusePrefixAsKey, type KeyFlags } from "../../client/range-flags";
import { usageError } from "../../terminal/command-error";
import type { KeySelection } from "../past/cluster-reads";

export interface SelectionFlags extends KeyFlags {
  readonly kubernetesNamespace?: string;
  /** The kind of Kubernetes object, such as Deployment. */
  readonly kind?: string;
  /** The name of the Kubernetes object. */
  readonly name?: string;
}

export interface ChangeSelection extends KeySelection {
  /** The subranges of `range` that contain all selected keys, in key order. */
  readonly parts: readonly KeyRange[];
  /** The Kubernetes API server's key prefix, such as `/registry/`. */
  readonly kubernetesPrefix: string;
  /** The Kubernetes kind that `--kind` names, if it is a built-in kind and not a custom resource. */
  readonly builtInKind?: string | undefined;
  /**
   * True if only Kubernetes Leases or Events are selected. Their changes are normally hidden as noise, but
   * are shown in this case.
   */
  readonly isAllNoise: boolean;
  /**
   * Returns whether an object has the kind that `--kind` names. This filter is needed for custom resources,
   * whose kind is known only once the value is decoded.
   */
  readonly hasKind?: (key: string, kind: string | undefined) => boolean;
}

/**
 * The Kubernetes resources that get nearly all writes of a cluster, in key order. If one namespace is
 * selected, these resources are fetched only for that namespace.
 */
const WRITE_HEAVY_RESOURCES = ["events", "leases", "minions", "pods"];

/**
 * Returns the keys that the command's arguments select.
 *
 * @param key The key argument. With a Kubernetes flag, this is the API server's key prefix.
 * @throws {CommandError} The flags are invalid, or contradict each other.
 */
export function parseChangeSelection(key: Uint8Array | undefined, flags: SelectionFlags): ChangeSelection {
  const { kubernetesNamespace: namespace, kind, name } = flags;
  if ((namespace ?? kind ?? name) === undefined) {
    const range = key === undefined ? everyKey() : keyRange(key, flags);
    refusePrefixAsKey(range, flags);
    const isAllNoise =
      key !== undefined && flags.fromKey !== true && flags.rangeEnd === undefined && isNoisePrefix(key);
    return { range, parts: [range], kubernetesPrefix: REGISTRY_PREFIX, isAllNoise };
  }
  if (namespace !== undefined && !isNamespaceName(namespace))
    throw usageError(`"${namespace}" is not the name of a Kubernetes namespace.`);
  if (kind === "" || name === "") throw usageError("--kind and --name must not be empty.");
  if (flags.fromKey === true || flags.rangeEnd !== undefined || flags.exact === true)
    throw usageError(
      "--kubernetes-namespace, --kind and --name choose the keys, so leave out --from-key, --range-end and --exact.",
    );
  const registryPrefix = key?.length ? decodeUtf8(key).replace(/\/?$/, "/") : REGISTRY_PREFIX;
  const builtInType = kind === undefined ? undefined : builtInKindNamed(kind);
  const mayBeOfKind = (registryKey: RegistryKey): boolean =>
    kind === undefined || builtInKindOf(registryKey) === builtInType?.kind;
  const isKeySelected = (keyBytes: Uint8Array): boolean => {
    const registryKey = parseRegistryKey(decodeUtf8(keyBytes), registryPrefix);
    if (registryKey === undefined || registryKey.name !== (name ?? registryKey.name)) return false;
    return (namespace === undefined || isInNamespace(registryKey, namespace)) && mayBeOfKind(registryKey);
  };
  return {
    range: prefix(registryPrefix),
    has: isKeySelected,
    parts: rangesToRead(registryPrefix, builtInType?.path, namespace),
    kubernetesPrefix: registryPrefix,
    builtInKind: builtInType?.kind,
    isAllNoise: ["Lease", "Event"].includes(builtInType?.kind ?? ""),
    hasKind: (keyText, valueKind) =>
      kind === undefined ||
      builtInType !== undefined ||
      isCustomKind(kind, parseRegistryKey(keyText, registryPrefix)!, valueKind),
  };
}

/** Returns true for the key of a Kubernetes Lease or Event, and for a prefix that matches only such keys. */
function isNoisePrefix(key: Uint8Array): boolean {
  const registryKey = parseRegistryKey(`${decodeUtf8(key)}name`, REGISTRY_PREFIX);
  return registryKey !== undefined && noiseOfKey(registryKey) !== undefined;
}

/**
 * Returns the key ranges to read, in key order.
 *
 * @param builtInKindPath Where a built-in kind is stored, if only that kind is selected.
 */
function rangesToRead(
  registryPrefix: string,
  builtInKindPath: string | undefined,
  namespace: string | undefined,
): KeyRange[] {
  if (namespace === undefined)
    return [prefix(builtInKindPath === undefined ? registryPrefix : `${registryPrefix}${builtInKindPath}/`)];
  if (builtInKindPath === "namespaces") return [exactly(`${registryPrefix}${builtInKindPath}/${namespace}`)];
  if (builtInKindPath !== undefined) return [prefix(`${registryPrefix}${builtInKindPath}/${namespace}/`)];
  // Any resource type may have keys in the namespace, even a type whose CRD was deleted. So read all keys,
  // except that the write-heavy resources are limited to this namespace.
  const ranges: KeyRange[] = [];
  let nextRangeStart = utf8(registryPrefix);
  for (const resource of WRITE_HEAVY_RESOURCES) {
    const busyResourcePrefix = utf8(`${registryPrefix}${resource}/`);
    ranges.push(
      between(nextRangeStart, busyResourcePrefix),
      prefix(`${registryPrefix}${resource}/${namespace}/`),
    );
    nextRangeStart = afterPrefix(busyResourcePrefix)!;
  }
  return [...ranges, between(nextRangeStart, afterPrefix(utf8(registryPrefix))!)];
}

/**
 * Returns true if a custom resource has the kind that `--kind` names.
 *
 * @param kindFlag A kind or its plural, in upper or lower case, optionally followed by a dot and its group.
 */
function isCustomKind(kindFlag: string, { resource, group }: RegistryKey, kind: string | undefined): boolean {
  const [name = "", ...groupLabels] = kindFlag.toLowerCase().split(".");
  if (groupLabels.length > 0 && groupLabels.join(".") !== group) return false;
  return (
    name === resource || (kind === undefined ? pluralOf(name) === resource : name === kind.toLowerCase())
  );
}

/** Turns the arguments of `quorate changes` into the keys to read. */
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
  readonly kind?: string;
  readonly name?: string;
}

export interface ChangeSelection extends KeySelection {
  /** The subranges of `range` that contain all selected keys, in key order. */
  readonly parts: readonly KeyRange[];
  /** The API server's key prefix. */
  readonly kubernetesPrefix: string;
  /** Set if `--kind` names a built-in kind. */
  readonly builtInKind?: string | undefined;
  /** True if only leases or events are selected. A user who asks for these wants to see them. */
  readonly isAllNoise: boolean;
  /** A second filter for custom resources, whose kind is known only once the value is decoded. */
  readonly hasKind?: (key: string, kind: string | undefined) => boolean;
}

/**
 * The resources that get nearly all writes of a cluster, in key order. Their keys in other namespaces are
 * never fetched.
 */
const BUSY_RESOURCES = ["events", "leases", "minions", "pods"];

/**
 * Returns the keys that the arguments select.
 *
 * @param key With a Kubernetes flag, the API server's prefix.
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
  const builtIn = kind === undefined ? undefined : builtInKindNamed(kind);
  const mayBeOfKind = (registryKey: RegistryKey): boolean =>
    kind === undefined || builtInKindOf(registryKey) === builtIn?.kind;
  const has = (bytes: Uint8Array): boolean => {
    const registryKey = parseRegistryKey(decodeUtf8(bytes), registryPrefix);
    if (registryKey === undefined || registryKey.name !== (name ?? registryKey.name)) return false;
    return (namespace === undefined || isInNamespace(registryKey, namespace)) && mayBeOfKind(registryKey);
  };
  return {
    range: prefix(registryPrefix),
    has,
    parts: rangesToRead(registryPrefix, builtIn?.path, namespace),
    kubernetesPrefix: registryPrefix,
    builtInKind: builtIn?.kind,
    isAllNoise: ["Lease", "Event"].includes(builtIn?.kind ?? ""),
    hasKind: (text, valueKind) =>
      kind === undefined ||
      builtIn !== undefined ||
      isCustomKind(kind, parseRegistryKey(text, registryPrefix)!, valueKind),
  };
}

/** True for the key of a lease or an event, and for a prefix that only such keys have. */
function isNoisePrefix(key: Uint8Array): boolean {
  const parsed = parseRegistryKey(`${decodeUtf8(key)}name`, REGISTRY_PREFIX);
  return parsed !== undefined && noiseOfKey(parsed) !== undefined;
}

/**
 * Returns the key ranges to read, in key order.
 *
 * @param path Where a built-in kind is stored, if only that kind is selected.
 */
function rangesToRead(
  registryPrefix: string,
  path: string | undefined,
  namespace: string | undefined,
): KeyRange[] {
  if (namespace === undefined)
    return [prefix(path === undefined ? registryPrefix : `${registryPrefix}${path}/`)];
  if (path === "namespaces") return [exactly(`${registryPrefix}${path}/${namespace}`)];
  if (path !== undefined) return [prefix(`${registryPrefix}${path}/${namespace}/`)];
  // Any resource may have keys in the namespace, even one whose definition was deleted. So everything between
  // the busy resources is read.
  const parts: KeyRange[] = [];
  let from = utf8(registryPrefix);
  for (const resource of BUSY_RESOURCES) {
    const busy = utf8(`${registryPrefix}${resource}/`);
    parts.push(between(from, busy), prefix(`${registryPrefix}${resource}/${namespace}/`));
    from = afterPrefix(busy)!;
  }
  return [...parts, between(from, afterPrefix(utf8(registryPrefix))!)];
}

/**
 * Returns true if a custom resource has the kind that `--kind` names.
 *
 * @param kindFlag A kind or its plural, in upper or lower case, optionally followed by a dot and its group.
 */
function isCustomKind(kindFlag: string, { resource, group }: RegistryKey, kind: string | undefined): boolean {
  const [name = "", ...labels] = kindFlag.toLowerCase().split(".");
  if (labels.length > 0 && labels.join(".") !== group) return false;
  return (
    name === resource || (kind === undefined ? pluralOf(name) === resource : name === kind.toLowerCase())
  );
}

/** Turns the arguments of `quorate changes` into the keys to read. */
import { afterPrefix, textOf, utf8 } from "@quorate/base";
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
  /** Parts of `range`, in key order, that have all selected keys. */
  readonly parts: readonly KeyRange[];
  /** The start of the API server's keys. */
  readonly kubernetesPrefix: string;
  /** Set if `--kind` names a built-in kind. */
  readonly builtInKind?: string | undefined;
  /** True if only leases or events are selected. A user who asks for these wants to see them. */
  readonly isAllNoise: boolean;
  /** Finishes the choice of a custom resource, whose kind only its value tells. */
  readonly hasKind?: (key: string, kind: string | undefined) => boolean;
}

/** These make nearly all writes of a cluster. The keys of other namespaces in them are never fetched. They are in key order. */
const BUSY_RESOURCES = ["events", "leases", "minions", "pods"];

/** @param key With a flag for Kubernetes it is the API server's prefix. @throws {CommandError} */
export function selectionOf(key: Uint8Array | undefined, flags: SelectionFlags): ChangeSelection {
  const { kubernetesNamespace: namespace, kind, name } = flags;
  if ((namespace ?? kind ?? name) === undefined) {
    const range = key === undefined ? everyKey() : keyRange(key, flags);
    refusePrefixAsKey(range, flags);
    const isAllNoise =
      key !== undefined && flags.fromKey !== true && flags.rangeEnd === undefined && startsNoise(key);
    return { range, parts: [range], kubernetesPrefix: REGISTRY_PREFIX, isAllNoise };
  }
  if (namespace !== undefined && !isNamespaceName(namespace))
    throw usageError(`"${namespace}" is not the name of a Kubernetes namespace.`);
  if (kind === "" || name === "") throw usageError("--kind and --name must not be empty.");
  if (flags.fromKey === true || flags.rangeEnd !== undefined || flags.exact === true)
    throw usageError(
      "--kubernetes-namespace, --kind and --name choose the keys, so leave out --from-key, --range-end and --exact.",
    );
  const start = key?.length ? textOf(key).replace(/\/?$/, "/") : REGISTRY_PREFIX;
  const builtIn = kind === undefined ? undefined : builtInKindNamed(kind);
  const mayBeOfKind = (found: RegistryKey): boolean =>
    kind === undefined || builtInKindOf(found) === builtIn?.kind;
  const has = (bytes: Uint8Array): boolean => {
    const found = parseRegistryKey(textOf(bytes), start);
    if (found === undefined || found.name !== (name ?? found.name)) return false;
    return (namespace === undefined || isInNamespace(found, namespace)) && mayBeOfKind(found);
  };
  return {
    range: prefix(start),
    has,
    parts: partsOf(start, builtIn?.path, namespace),
    kubernetesPrefix: start,
    builtInKind: builtIn?.kind,
    isAllNoise: ["Lease", "Event"].includes(builtIn?.kind ?? ""),
    hasKind: (text, found) =>
      kind === undefined ||
      builtIn !== undefined ||
      isCustomKind(kind, parseRegistryKey(text, start)!, found),
  };
}

/** True for the key of a lease or an event, and for a prefix that only such keys have. */
function startsNoise(key: Uint8Array): boolean {
  const parsed = parseRegistryKey(`${textOf(key)}name`, REGISTRY_PREFIX);
  return parsed !== undefined && noiseOfKey(parsed) !== undefined;
}

/** @param path Where a built-in kind is stored, if only that is wanted. */
function partsOf(start: string, path: string | undefined, namespace: string | undefined): KeyRange[] {
  if (namespace === undefined) return [prefix(path === undefined ? start : `${start}${path}/`)];
  if (path === "namespaces") return [exactly(`${start}${path}/${namespace}`)];
  if (path !== undefined) return [prefix(`${start}${path}/${namespace}/`)];
  // Any resource may have keys in the namespace, also one whose definition is gone. So all between the busy ones is read.
  const parts: KeyRange[] = [];
  let from = utf8(start);
  for (const resource of BUSY_RESOURCES) {
    const busy = utf8(`${start}${resource}/`);
    parts.push(between(from, busy), prefix(`${start}${resource}/${namespace}/`));
    from = afterPrefix(busy)!;
  }
  return [...parts, between(from, afterPrefix(utf8(start))!)];
}

/** @param wanted A kind or its plural, in any case, perhaps with a dot and its group. */
function isCustomKind(wanted: string, { resource, group }: RegistryKey, kind: string | undefined): boolean {
  const [name = "", ...labels] = wanted.toLowerCase().split(".");
  if (labels.length > 0 && labels.join(".") !== group) return false;
  return (
    name === resource || (kind === undefined ? pluralOf(name) === resource : name === kind.toLowerCase())
  );
}

/**
 * Decides which changes of Kubernetes objects are noise. Noise is the routine writes of a healthy Kubernetes
 * cluster, and the bookkeeping fields that change with every write.
 */
import type { RegistryKey } from "../schema/registry-key";
import type { JsonDifference } from "./json-differences";

/** The kinds of noise. `status` is a change that touches only an object's status and bookkeeping fields. */
export type Noise = "lease" | "event" | "status";

const NOISY_RESOURCES: ReadonlyMap<string, "lease" | "event"> = new Map([
  ["leases", "lease"],
  ["masterleases", "lease"],
  ["peerserverleases", "lease"],
  ["events", "event"],
]);
const BOOKKEEPING_FIELDS: ReadonlySet<unknown> = new Set(["managedFields", "generation", "resourceVersion"]);
const LAST_APPLIED_ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration";

/**
 * Returns "lease" or "event" if the key belongs to a Kubernetes resource whose changes are always routine
 * noise, whatever the value.
 */
export function noiseOfKey({ group, resource }: RegistryKey): "lease" | "event" | undefined {
  return group === undefined ? NOISY_RESOURCES.get(resource) : undefined;
}

/**
 * Filters out the differences that are routine noise: an object's `status`, and bookkeeping fields such as
 * `managedFields`.
 */
export function withoutNoise(differences: readonly JsonDifference[]): JsonDifference[] {
  const relevantDifferences = differences.filter(
    ({ path: [topLevelField, nestedField] }) =>
      topLevelField !== "status" && !(topLevelField === "metadata" && BOOKKEEPING_FIELDS.has(nestedField)),
  );
  // The last-applied-configuration annotation of `kubectl apply` only repeats the other differences. So it is
  // shown only if nothing else changed.
  const withoutLastApplied = relevantDifferences.filter(
    ({ path }) => path[0] !== "metadata" || path[2] !== LAST_APPLIED_ANNOTATION,
  );
  return withoutLastApplied.length > 0 ? withoutLastApplied : relevantDifferences;
}

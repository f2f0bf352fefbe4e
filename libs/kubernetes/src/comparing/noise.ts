/**
 * Decides what is noise: the writes that a healthy cluster makes all day, and the bookkeeping that comes with
 * every write.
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
const BOOKKEEPING: ReadonlySet<unknown> = new Set(["managedFields", "generation", "resourceVersion"]);
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** Returns the kind of noise if every change of this key is noise, whatever its value. */
export function noiseOfKey({ group, resource }: RegistryKey): "lease" | "event" | undefined {
  return group === undefined ? NOISY_RESOURCES.get(resource) : undefined;
}

/** Returns the differences of an object that aren't noise. */
export function withoutNoise(differences: readonly JsonDifference[]): JsonDifference[] {
  const relevant = differences.filter(
    ({ path: [first, second] }) => first !== "status" && !(first === "metadata" && BOOKKEEPING.has(second)),
  );
  // `kubectl apply` repeats the other differences in this annotation.
  const withoutLastApplied = relevant.filter(
    ({ path }) => path[0] !== "metadata" || path[2] !== LAST_APPLIED,
  );
  return withoutLastApplied.length > 0 ? withoutLastApplied : relevant;
}

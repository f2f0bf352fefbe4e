import { compare, operation, type Condition, type Operation } from "@quorate/client";

import { deploymentKey, podKey, podsFrom, statusKey, type Deployment, type Pod, type Status } from "./model";

/** A value and the version of its key. The value is `undefined` if it can't be read. */
export interface Held<T> {
  readonly modRevision: number;
  readonly value: T | undefined;
}

/** A controller's view of one deployment. */
export interface Observed {
  readonly name: string;
  /** `undefined`: the declaration doesn't exist. */
  readonly deployment: Held<Deployment> | undefined;
  /** By key. */
  readonly pods: ReadonlyMap<string, Held<Pod>>;
  readonly status: Held<Status> | undefined;
}

/** A write with its guards. */
export interface Step {
  /** For the log: `create /pods/web/0002`. */
  readonly what: string;
  readonly conditions: readonly Condition[];
  readonly operation: Operation;
}

/**
 * Lists the steps from the present state to the declared one: removes surplus pods, replaces wrong ones,
 * creates missing ones, then updates the status. Empty if nothing is to do.
 *
 * An unreadable declaration stays with all its pods, because its author did not mean to delete them.
 *
 * @param by The controller's name.
 */
export function stepsFor(observed: Observed, by: string): Step[] {
  const { name, deployment, pods } = observed;
  if (deployment !== undefined && deployment.value === undefined) return [];
  const { replicas, image } = deployment?.value ?? { replicas: 0, image: "" };
  const wanted = Array.from({ length: replicas }, (_, place) => podKey(name, place));
  const declared = unchanged(deploymentKey(name), deployment);
  const pod = JSON.stringify({ image, phase: "running", by } satisfies Pod);
  const isRight = (held: Held<Pod>): boolean => held.value?.image === image && held.value.phase === "running";

  const excess = [...pods].filter(([key]) => !wanted.includes(key));
  const wrong = wanted.filter((key) => pods.has(key) && !isRight(pods.get(key)!));
  const missing = wanted.filter((key) => !pods.has(key));
  return [
    ...excess.map(([key, held]) => ({
      what: `delete ${key}`,
      conditions: [declared, unchanged(key, held)],
      operation: operation.delete(key),
    })),
    ...wrong.map((key) => ({
      what: `replace ${key}`,
      conditions: [declared, unchanged(key, pods.get(key))],
      operation: operation.put(key, pod),
    })),
    ...missing.map((key) => ({
      what: `create ${key}`,
      // All later places must be free. So there are never too many pods, even while another controller
      // removes surplus ones.
      conditions: [declared, compare.missing(key), compare.version(podsFrom(name, replicas), "=", 0)],
      operation: operation.put(key, pod),
    })),
    ...statusSteps(observed, wanted.length - wrong.length - missing.length, declared, by),
  ];
}

/** Counts the running pods. Effects of the earlier steps appear in a later status. */
function statusSteps(
  { name, deployment, status }: Observed,
  running: number,
  declared: Condition,
  by: string,
): Step[] {
  const key = statusKey(name);
  const conditions = [declared, unchanged(key, status)];
  if (deployment?.value === undefined) {
    return status === undefined
      ? []
      : [{ what: `delete ${key}`, conditions, operation: operation.delete(key) }];
  }
  const { replicas } = deployment.value;
  const declaredAt = deployment.modRevision;
  const told = status?.value;
  const isTold = told?.replicas === replicas && told.running === running && told.declaredAt === declaredAt;
  if (isTold) return [];
  const value = JSON.stringify({ replicas, running, declaredAt, by } satisfies Status);
  return [{ what: `tell ${key} ${running}/${replicas}`, conditions, operation: operation.put(key, value) }];
}

/** A missing key has revision 0. */
function unchanged(key: string, held: Held<unknown> | undefined): Condition {
  return compare.modRevision(key, "=", held?.modRevision ?? 0);
}

import type { LinkedCluster } from "../../harness/linked-cluster";
import type { Fault } from "./nemeses";

/** Exit codes of a process that could not reach its broker, or whose predecessor still held its lock. */
const ALWAYS_ALLOWED = [69, 75];
/**
 * Exit codes of a raft-node that faults can cause (docs/reference/formats.md). Never 71, a broken invariant.
 */
const ALLOWED: Partial<Record<Fault, readonly number[]>> = {
  corruption: [70, 73, 74],
  membership: [77],
  "fsync-failure": [70],
  "disk-full": [70, 73],
};

/** Finds processes that ended by themselves without a fault that explains it. */
export function exitViolations(cluster: LinkedCluster, faults: ReadonlyMap<Fault, number>): string[] {
  const allowed = [...ALWAYS_ALLOWED, ...[...faults.keys()].flatMap((fault) => ALLOWED[fault] ?? [])];
  return cluster.processes.flatMap(({ name }) =>
    cluster
      .supervisorOf(name)
      .unrequestedExits.filter((code) => code === null || !allowed.includes(code))
      .map((code) => `${name} ended by itself with ${code === null ? "a signal" : `exit code ${code}`}`),
  );
}

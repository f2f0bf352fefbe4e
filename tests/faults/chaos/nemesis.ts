import { randomPick, type Prng } from "@quorate/base";

import { leaderOf } from "../../harness/member-states";
import type { LinkedCluster } from "../../harness/linked-cluster";

/** The parts of a test that a nemesis may use. */
export interface NemesisContext {
  readonly cluster: LinkedCluster;
  readonly prng: Prng;
  /**
   * Compacts as much as possible without losing a record.
   *
   * @returns The revision; 0 if nothing was compacted.
   */
  readonly compact: () => Promise<number>;
}

/** A fault that lasts for a while. */
export interface Nemesis {
  /**
   * Starts the fault.
   *
   * @returns The action and its victims, for people.
   */
  start(): Promise<string>;
  /** Ends the fault, whatever other faults are active. */
  heal(): Promise<void>;
}

/** The processes that a fault hits. */
export type FaultTarget =
  "one" | "leader" | "minority" | "majority" | "all" | "broker" | "gateway" | "fanout";

const LEADER_WITHIN_MS = 5000;

/** The leader, or any member if there is no leader. */
export async function leaderOrAnyMember({ cluster, prng }: NemesisContext): Promise<string> {
  try {
    return await leaderOf(cluster, LEADER_WITHIN_MS);
  } catch {
    return randomPick(prng, cluster.members);
  }
}

/** Chooses the processes for a fault at random, and returns their names. */
export async function chooseVictims(
  context: NemesisContext,
  target: FaultTarget,
): Promise<readonly string[]> {
  const { cluster, prng } = context;
  const members = shuffled(prng, cluster.members);
  const minority = Math.max(1, Math.floor((members.length - 1) / 2));
  switch (target) {
    case "one":
      return members.slice(0, 1);
    case "leader":
      return [await leaderOrAnyMember(context)];
    case "minority":
      return members.slice(0, minority);
    case "majority":
      return members.slice(0, Math.floor(members.length / 2) + 1);
    case "all":
      return members;
    case "broker":
      return [randomPick(prng, cluster.namesOf("nats-server"))];
    case "gateway":
      return [randomPick(prng, cluster.namesOf("kv-gateway"))];
    case "fanout":
      return [randomPick(prng, cluster.namesOf("watch-fanout"))];
  }
}

export function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const remaining = [...items];
  const result: T[] = [];
  while (remaining.length > 0)
    result.push(...remaining.splice(remaining.indexOf(randomPick(prng, remaining)), 1));
  return result;
}

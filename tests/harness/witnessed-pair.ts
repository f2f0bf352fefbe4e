import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import type { SecuredMembers } from "./secured-members";

// Helpers for two members whose witness is in a directory.

export const BOTH_MEMBERS = ["m1", "m2"] as const;

/** The fields of a witness note that tests look at. */
export interface WitnessNote {
  readonly committed: { readonly index: number };
  readonly isStopped: boolean;
}

/** Waits until both members have all acknowledged writes, and either may be lost. */
export async function untilProtected({ operator }: SecuredMembers): Promise<void> {
  await operator.untilConverged(BOTH_MEMBERS);
  await operator.untilDoctor(
    "m1",
    "find a reserve",
    ({ exitCode, faultTolerance }) => exitCode === 0 && faultTolerance === 1,
  );
}

/** Returns the name of the object in the store, once the leader has deleted the former ones. */
export function untilOneObject({ operator }: SecuredMembers, store: string): Promise<string> {
  return operator.until("the former objects to be deleted", () => {
    const objects = readdirSync(store);
    return objects.length === 1 && objects[0];
  });
}

/**
 * Whether a witness object is open, which means that no member has claimed it.
 *
 * @param object The path of an object's directory.
 */
export function isOpen(object: string): boolean {
  return readdirSync(object).includes("1.open");
}

/**
 * Reads the members' witness notes in an object.
 *
 * @param object The path of an object's directory.
 */
export function notesOf(object: string): WitnessNote[] {
  return readdirSync(object)
    .filter((file) => /^note-\w+\.json$/.test(file))
    .map((file) => JSON.parse(readFileSync(join(object, file), "utf8")) as WitnessNote);
}

/** Waits until the notes of both members cover all that the first member has committed by now. */
export async function untilNoted(cluster: SecuredMembers, store: string): Promise<void> {
  const { operator } = cluster;
  const { raftIndex } = await operator.until("m1 to tell its status", () => operator.client("m1").status());
  await operator.until(`both members to note entry ${raftIndex}`, async () => {
    const notes = notesOf(join(store, await untilOneObject(cluster, store)));
    return (
      notes.filter(({ committed }) => committed.index >= Number(raftIndex)).length === BOTH_MEMBERS.length
    );
  });
}

import type { LogEnd } from "@quorate/lineage";
import type { Survey } from "../recovery";

/** What the witness holds about a cluster. `@quorate/witness` explains its objects and notes. */
export interface WitnessReading {
  /** The state of each of the voters' witness objects, or the error message if it can't be read. */
  readonly objects: readonly (WitnessObject | string)[];
  readonly notes: readonly VoterNote[];
}

type WitnessObject =
  | { readonly kind: "open" }
  | { readonly kind: "missing" }
  | { readonly kind: "claimed"; readonly half: readonly bigint[]; readonly claimedAt?: number | undefined };

/** How far a voter had committed when it last wrote to the witness. */
export interface VoterNote {
  readonly member: bigint;
  readonly clusterId: bigint;
  readonly mark?: number | undefined;
  readonly committed: LogEnd;
  readonly writtenAt: number;
  readonly isStopped: boolean;
}

export function isFullyRead({ objects }: WitnessReading): boolean {
  return objects.every((object) => typeof object !== "string");
}

/**
 * Whether a voter that the survey hasn't found may still be running. Only voters with a witness note count,
 * because waiting would show nothing of the others.
 */
export function mayBeAlive({ notes }: WitnessReading, { copies }: Survey): boolean {
  const isFound = (member: bigint): boolean => copies.some(({ memberId }) => memberId === member);
  return notes.some(({ member, isStopped }) => !isStopped && !isFound(member));
}

/**
 * Returns a note that was written between two readings. Only a voter that runs, or that has just stopped,
 * writes one.
 */
export function findNewNote(before: WitnessReading, after: WitnessReading): VoterNote | undefined {
  const isSame = (one: VoterNote, other: VoterNote): boolean =>
    one.member === other.member && one.writtenAt === other.writtenAt && one.isStopped === other.isStopped;
  return after.notes.find((note) => !before.notes.some((old) => isSame(old, note)));
}

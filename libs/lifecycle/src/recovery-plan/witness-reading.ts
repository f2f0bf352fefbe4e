import type { LogEnd } from "@quorate/lineage";
import type { Survey } from "../recovery";

/**
 * What the witness store holds about a cluster: the objects that half of the voters can claim as a
 * tie-breaker, and the voters' progress notes. `@quorate/witness` explains both.
 */
export interface WitnessReading {
  /** The state of each of the voters' witness objects, or the error message if it can't be read. */
  readonly objects: readonly (WitnessObject | string)[];
  readonly notes: readonly VoterNote[];
}

type WitnessObject =
  | { readonly kind: "open" }
  | { readonly kind: "missing" }
  | { readonly kind: "claimed"; readonly half: readonly bigint[]; readonly claimedAt?: number | undefined };

/**
 * A voter's progress note in the witness store: the last entry that the voter had committed when it wrote the
 * note.
 */
export interface VoterNote {
  readonly member: bigint;
  readonly clusterId: bigint;
  /** The nonce that distinguishes clusters with the same id. */
  readonly mark?: number | undefined;
  readonly committed: LogEnd;
  readonly writtenAt: number;
  /** True if the voter wrote this note while it shut down cleanly. */
  readonly isStopped: boolean;
}

export function isFullyRead({ objects }: WitnessReading): boolean {
  return objects.every((object) => typeof object !== "string");
}

/**
 * Whether a voter that `quorate recover` hasn't found may still be running. The caller then waits to see
 * whether that voter writes a new progress note to the witness store. So only voters that have written such a
 * note before count.
 */
export function mayBeAlive({ notes }: WitnessReading, { copies }: Survey): boolean {
  const wasSurveyed = (member: bigint): boolean => copies.some(({ memberId }) => memberId === member);
  return notes.some(({ member, isStopped }) => !isStopped && !wasSurveyed(member));
}

/**
 * Returns a progress note that a voter wrote to the witness store between two readings, if there is one. Such
 * a note proves that the voter is running, or has only just stopped.
 */
export function findNewNote(before: WitnessReading, after: WitnessReading): VoterNote | undefined {
  const isSameNote = (one: VoterNote, other: VoterNote): boolean =>
    one.member === other.member && one.writtenAt === other.writtenAt && one.isStopped === other.isStopped;
  return after.notes.find((note) => !before.notes.some((old) => isSameNote(old, note)));
}

/**
 * Progress notes are small files that the voters write to the witness store. They record how far the cluster
 * has committed, which voters are alive, and whether the store still accepts writes.
 *
 * When half of the voters claim the witness object, they need no vote from the other half. So if their disks
 * were restored from an old copy, nothing would stop them from leading with old data. Therefore each voter
 * keeps a note beside the object, with the last entry that the voter knows to be committed.
 *
 * A note can only forbid a claim, and never allow one. So a late, lost or corrupt note is no worse than
 * having no notes. With intact disks, a note forbids nothing that could have worked, because a member that
 * lacks a committed entry can't win an election anyway.
 */
import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import type { StoredObject, WitnessStore } from "./witness-store";

export const NOTE_FORMAT = 1;
/**
 * How often a voter rewrites its progress note in the witness store while its commit index is changing. A
 * leader that has lost contact with a voter also writes its note at this interval, to show that it is alive.
 */
export const NOTE_INTERVAL_MS = 10_000;

const NOTE_SCHEMA = z.object({
  format: z.literal(NOTE_FORMAT),
  clusterId: z.string().regex(/^[0-9a-f]{1,16}$/),
  mark: z.number().optional(),
  committed: z.object({ term: z.int(), index: z.int() }),
  writtenAt: z.number(),
  latencyMs: z.number(),
  isStopped: z.boolean(),
});

export interface ProgressNote {
  readonly member: bigint;
  /**
   * The cluster id of the voter's data. Together with the random number `mark`, it identifies which cluster
   * the data belong to.
   */
  readonly clusterId: bigint;
  /** A random number that tells apart clusters with the same cluster id. */
  readonly mark?: number | undefined;
  /** The last log entry that the voter knows to be committed. */
  readonly committed: { readonly term: number; readonly index: number };
  /** When the progress note was written, in milliseconds since 1970 by the voter's clock. */
  readonly writtenAt: number;
  /** This voter's typical latency for a read from the witness store. */
  readonly latencyMs: number;
  /** True if the voter has shut down cleanly, and has committed nothing after this note. */
  readonly isStopped: boolean;
}

export function writeNote(
  store: WitnessStore,
  objectName: string,
  { member, clusterId, ...otherFields }: ProgressNote,
  signal: AbortSignal,
): Promise<void> {
  const text = JSON.stringify({ format: NOTE_FORMAT, clusterId: hexId(clusterId), ...otherFields });
  return store.writeNote(objectName, member, text, signal);
}

/**
 * Reads these voters' progress notes from the witness store. Skips notes that are missing, corrupt or in
 * another format.
 *
 * @throws The store has failed, so a note may exist that wasn't read.
 */
export async function readNotes(
  store: WitnessStore,
  objectName: string,
  voters: readonly bigint[],
  signal: AbortSignal,
): Promise<ProgressNote[]> {
  const noteTexts = await Promise.all(voters.map((voter) => store.readNote(objectName, voter, signal)));
  return noteTexts.flatMap((text = "", index) => {
    try {
      const { format: _, clusterId, ...otherFields } = NOTE_SCHEMA.parse(JSON.parse(text));
      return { ...otherFields, member: voters[index]!, clusterId: parseHexId(clusterId) };
    } catch {
      return [];
    }
  });
}

/**
 * Returns a log entry that a voter's progress note records as committed, but that the member lacks. Such an
 * entry forbids the member to claim this witness object, or to use an existing claim.
 */
export function forbiddingEntry<Entry>(
  object: { readonly kind: StoredObject["kind"] | "unknown"; readonly half?: readonly bigint[] },
  notedEntries: readonly Entry[],
  member: { readonly id: bigint; readonly lacks: (entry: Entry) => boolean },
): Entry | undefined {
  // If the other half of the voters has claimed the object, this member can't use the claim anyway, so
  // nothing is forbidden. The member must learn of that claim, or it would keep trying to claim the object.
  const couldUseClaim = object.kind === "open" || object.half?.includes(member.id) === true;
  return couldUseClaim ? notedEntries.find(member.lacks) : undefined;
}

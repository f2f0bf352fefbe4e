/**
 * Progress notes tell what an object can't: how far the cluster got, who is alive, and whether the store still takes writes.
 *
 * A half that claims an object asks nobody for a vote. So if its disk has gone back in time, nothing would stop it from leading with old
 * data. Therefore each voter keeps a note beside the object, with the last entry that it knows to be committed.
 *
 * A note can only forbid. One that is late, lost or corrupt leaves the protocol as it is without notes. And it forbids nothing that
 * could have worked with sound disks, because a member that lacks a committed entry can't win an election anyway.
 */
import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import type { StoredObject, WitnessStore } from "./witness-store";

export const NOTE_FORMAT = 1;
/** A voter writes its note this often while its entry changes. So does a leader that misses a voter, as a sign of life. */
export const NOTE_MS = 10_000;

const CONTENT = z.object({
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
  /** With `mark`, the lineage of the voter's data. */
  readonly clusterId: bigint;
  readonly mark?: number | undefined;
  readonly committed: { readonly term: number; readonly index: number };
  /** In milliseconds since 1970, by the voter's clock. */
  readonly writtenAt: number;
  /** How long a read of the store usually takes from this voter. */
  readonly latencyMs: number;
  /** The voter has stopped in order, and has committed nothing after this note. */
  readonly isStopped: boolean;
}

export function writeNote(
  store: WitnessStore,
  name: string,
  { member, clusterId, ...rest }: ProgressNote,
  signal: AbortSignal,
): Promise<void> {
  const text = JSON.stringify({ format: NOTE_FORMAT, clusterId: hexId(clusterId), ...rest });
  return store.writeNote(name, member, text, signal);
}

/** Leaves out the notes that are missing, corrupt or of another format. @throws The store fails, so a note may be hidden. */
export async function readNotes(
  store: WitnessStore,
  name: string,
  voters: readonly bigint[],
  signal: AbortSignal,
): Promise<ProgressNote[]> {
  const texts = await Promise.all(voters.map((voter) => store.readNote(name, voter, signal)));
  return texts.flatMap((text = "", at) => {
    try {
      const { format: _, clusterId, ...rest } = CONTENT.parse(JSON.parse(text));
      return { ...rest, member: voters[at]!, clusterId: parseHexId(clusterId) };
    } catch {
      return [];
    }
  });
}

/** Returns an entry that keeps a member from claiming this object, or from using its claim. */
export function forbiddingEntry<Entry>(
  found: { readonly kind: StoredObject["kind"] | "unknown"; readonly half?: readonly bigint[] },
  noted: readonly Entry[],
  member: { readonly id: bigint; readonly lacks: (entry: Entry) => boolean },
): Entry | undefined {
  // A claim of the other half is of no use to this member anyway. It must hear of that one, or it would go on trying to claim.
  const couldUse = found.kind === "open" || found.half?.includes(member.id) === true;
  return couldUse ? noted.find(member.lacks) : undefined;
}

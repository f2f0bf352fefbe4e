import { messageOf, pause, systemClock, type Clock } from "@quorate/base";
import type { Survey } from "@quorate/lifecycle";
import { hasVote } from "@quorate/quorum";
import {
  NOTE_MS,
  openWitnessStore,
  readNotes,
  WitnessStores,
  type ProgressNote,
  type StoredObject,
  type WitnessStore,
} from "@quorate/witness";

/** What the witness holds about a cluster. */
export interface WitnessReading {
  /** Each object of the voters, or why it can't be read. */
  readonly objects: readonly (StoredObject | string)[];
  readonly notes: readonly ProgressNote[];
}

export interface WitnessWay {
  readonly clock: Clock;
  readonly open: (address: string) => Promise<WitnessStore>;
}

const REAL: WitnessWay = { clock: systemClock, open: openWitnessStore };
/** A leader that misses a voter writes a note within this time, also if its store is slow. */
export const WATCH_MS = 1.5 * NOTE_MS;
const POLL_MS = 1000;

export async function readWitness(
  { witnessObjects = [], members }: Survey,
  way = REAL,
): Promise<WitnessReading> {
  using stores = new WitnessStores(way);
  const voters = members.filter(hasVote).map(({ id }) => id);
  const all = await Promise.all(
    witnessObjects.map((object) =>
      stores
        .at(object, (store, name, signal) =>
          Promise.all([store.read(name, signal), readNotes(store, name, voters, signal)]),
        )
        .catch((error: unknown) => [messageOf(error), []] as const),
    ),
  );
  return { objects: all.map(([object]) => object), notes: all.flatMap(([, notes]) => notes) };
}

/** Whether a voter that the survey hasn't found may still run. Without a note of it, waiting would show nothing. */
export function mayBeAlive({ notes }: WitnessReading, { copies }: Survey): boolean {
  const isFound = (member: bigint): boolean => copies.some(({ memberId }) => memberId === member);
  return notes.some(({ member, isStopped }) => !isStopped && !isFound(member));
}

export function isComplete({ objects }: WitnessReading): boolean {
  return objects.every((one) => typeof one !== "string");
}

/** Returns a note that was written between two readings. Only a voter that runs, or that has just stopped, writes one. */
export function newNote(before: WitnessReading, after: WitnessReading): ProgressNote | undefined {
  const isSame = (one: ProgressNote, other: ProgressNote): boolean =>
    one.member === other.member && one.writtenAt === other.writtenAt && one.isStopped === other.isStopped;
  return after.notes.find((note) => !before.notes.some((old) => isSame(old, note)));
}

/** Reads the witness until a note changes, or none has for so long that their writers must be gone. Clocks may differ, so no age tells that. */
export async function awaitNextNote(
  before: WitnessReading,
  survey: Survey,
  way = REAL,
): Promise<WitnessReading> {
  const end = way.clock.now() + WATCH_MS;
  for (;;) {
    await pause(POLL_MS, way.clock);
    const after = await readWitness(survey, way);
    if (way.clock.now() >= end || newNote(before, after) !== undefined) return after;
  }
}

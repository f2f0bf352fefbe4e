import { hexId, messageOf, pause, systemClock, type Clock } from "@quorate/base";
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
export const NOTE_WAIT_MS = 1.5 * NOTE_MS;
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

/** Whether a voter that the survey hasn't found may still run. Without a note, it has an earlier build, and waiting would show nothing. */
export function mayBeAlive({ notes }: WitnessReading, { copies }: Survey): boolean {
  const isFound = (member: bigint): boolean => copies.some(({ memberId }) => memberId === member);
  return notes.some(({ member, isStopped }) => !isStopped && !isFound(member));
}

/** Returns the name of a voter that has written a note between two readings. Only one that runs does so. */
export function whoHasWritten(
  before: WitnessReading,
  after: WitnessReading,
  { members }: Survey,
): string | undefined {
  const isNew = (note: ProgressNote): boolean =>
    !before.notes.some(
      (old) =>
        old.member === note.member && old.writtenAt === note.writtenAt && old.isStopped === note.isStopped,
    );
  // Notes that could not be read before are no news.
  const id = before.objects.some((one) => typeof one === "string")
    ? undefined
    : after.notes.find(isNew)?.member;
  return id === undefined ? undefined : (members.find((member) => member.id === id)?.name ?? hexId(id));
}

/** Reads the witness until a note changes, or none has for so long that their writers must be gone. Clocks may differ, so no age tells that. */
export async function awaitNextNote(
  before: WitnessReading,
  survey: Survey,
  way = REAL,
): Promise<WitnessReading> {
  const end = way.clock.now() + NOTE_WAIT_MS;
  for (;;) {
    await pause(POLL_MS, way.clock);
    const after = await readWitness(survey, way);
    if (way.clock.now() >= end || whoHasWritten(before, after, survey) !== undefined) return after;
  }
}

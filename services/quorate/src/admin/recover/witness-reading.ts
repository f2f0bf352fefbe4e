import { messageOf, pause, systemClock, type Clock } from "@quorate/base";
import { isFullyRead, newNote, type Survey, type WitnessReading } from "@quorate/lifecycle";
import { hasVote } from "@quorate/quorum";
import { NOTE_MS, openWitnessStore, readNotes, WitnessStores, type WitnessStore } from "@quorate/witness";

export interface WitnessWay {
  readonly clock: Clock;
  readonly open: (address: string) => Promise<WitnessStore>;
}

const REAL: WitnessWay = { clock: systemClock, open: openWitnessStore };
/** A leader that misses a voter writes a note within this time, also if its store is slow. */
export const WATCH_MS = 1.5 * NOTE_MS;
const POLL_MS = 1000;

/** Reads the objects and notes of the witness. A store that fails gets a second attempt. */
export async function readWitness(survey: Survey, way = REAL): Promise<WitnessReading> {
  const first = await readOnce(survey, way);
  return isFullyRead(first) ? first : await readOnce(survey, way);
}

async function readOnce({ witnessObjects = [], members }: Survey, way: WitnessWay): Promise<WitnessReading> {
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

/** Reads the witness until a note changes, or none has for so long that their writers must be gone. Clocks may differ, so no age tells that. */
export async function awaitNextNote(
  before: WitnessReading,
  survey: Survey,
  way = REAL,
): Promise<WitnessReading> {
  const end = way.clock.now() + WATCH_MS;
  for (;;) {
    await pause(POLL_MS, way.clock);
    const after = await readOnce(survey, way);
    if (way.clock.now() >= end || newNote(before, after) !== undefined) return after;
  }
}

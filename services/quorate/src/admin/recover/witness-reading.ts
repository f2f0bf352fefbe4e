import { messageOf, pause, systemClock, type Clock } from "@quorate/base";
import { isFullyRead, findNewNote, type Survey, type WitnessReading } from "@quorate/lifecycle";
import { hasVote } from "@quorate/quorum";
import {
  NOTE_INTERVAL_MS,
  openWitnessStore,
  readNotes,
  WitnessStores,
  type WitnessStore,
} from "@quorate/witness";

export interface WitnessDependencies {
  readonly clock: Clock;
  readonly open: (address: string) => Promise<WitnessStore>;
}

const REAL_DEPENDENCIES: WitnessDependencies = { clock: systemClock, open: openWitnessStore };
/**
 * How long the witness is watched. A leader that misses a voter writes a witness note within this time, even
 * if its store is slow.
 */
export const WITNESS_WATCH_MS = 1.5 * NOTE_INTERVAL_MS;
const POLL_MS = 1000;

/** Reads the objects and notes of the witness. A store that fails gets a second attempt. */
export async function readWitness(survey: Survey, dependencies = REAL_DEPENDENCIES): Promise<WitnessReading> {
  const first = await readOnce(survey, dependencies);
  return isFullyRead(first) ? first : await readOnce(survey, dependencies);
}

async function readOnce(
  { witnessObjects = [], members }: Survey,
  dependencies: WitnessDependencies,
): Promise<WitnessReading> {
  using stores = new WitnessStores(dependencies);
  const voters = members.filter(hasVote).map(({ id }) => id);
  const readings = await Promise.all(
    witnessObjects.map((object) =>
      stores
        .useObject(object, (store, name, signal) =>
          Promise.all([store.read(name, signal), readNotes(store, name, voters, signal)]),
        )
        .catch((error: unknown) => [messageOf(error), []] as const),
    ),
  );
  return { objects: readings.map(([object]) => object), notes: readings.flatMap(([, notes]) => notes) };
}

/**
 * Polls the witness until a note changes, or until none has changed for so long that their writers must be
 * down. The age of a note can't show that, because clocks may differ.
 */
export async function awaitNextNote(
  before: WitnessReading,
  survey: Survey,
  dependencies = REAL_DEPENDENCIES,
): Promise<WitnessReading> {
  const end = dependencies.clock.now() + WITNESS_WATCH_MS;
  for (;;) {
    await pause(POLL_MS, dependencies.clock);
    const after = await readOnce(survey, dependencies);
    if (dependencies.clock.now() >= end || findNewNote(before, after) !== undefined) return after;
  }
}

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

const DEFAULT_DEPENDENCIES: WitnessDependencies = { clock: systemClock, open: openWitnessStore };
/**
 * How long `quorate recover` watches the witness store for signs of a live leader. A leader that can't reach
 * a voter writes a progress note to that store at intervals. This time covers one interval, with a margin for
 * a slow store.
 */
export const WITNESS_WATCH_MS = 1.5 * NOTE_INTERVAL_MS;
const POLL_INTERVAL_MS = 1000;

/**
 * Reads the cluster's objects and the voters' progress notes from the witness store. Retries once if a read
 * fails.
 */
export async function readWitness(
  survey: Survey,
  dependencies = DEFAULT_DEPENDENCIES,
): Promise<WitnessReading> {
  const firstReading = await readWitnessOnce(survey, dependencies);
  return isFullyRead(firstReading) ? firstReading : await readWitnessOnce(survey, dependencies);
}

async function readWitnessOnce(
  { witnessObjects = [], members }: Survey,
  dependencies: WitnessDependencies,
): Promise<WitnessReading> {
  using stores = new WitnessStores(dependencies);
  const voterIds = members.filter(hasVote).map(({ id }) => id);
  const readings = await Promise.all(
    witnessObjects.map((objectAddress) =>
      stores
        .useObject(objectAddress, (store, name, signal) =>
          Promise.all([store.read(name, signal), readNotes(store, name, voterIds, signal)]),
        )
        .catch((error: unknown) => [messageOf(error), []] as const),
    ),
  );
  return { objects: readings.map(([object]) => object), notes: readings.flatMap(([, notes]) => notes) };
}

/**
 * Polls the witness store until a voter writes a new progress note, which proves that the voter is running.
 * Gives up after `WITNESS_WATCH_MS`, when the voters must be down. Checking the timestamp of the existing
 * note would not be enough, because the machines' clocks may differ.
 */
export async function awaitNextNote(
  initialReading: WitnessReading,
  survey: Survey,
  dependencies = DEFAULT_DEPENDENCIES,
): Promise<WitnessReading> {
  const deadline = dependencies.clock.now() + WITNESS_WATCH_MS;
  for (;;) {
    await pause(POLL_INTERVAL_MS, dependencies.clock);
    const latestReading = await readWitnessOnce(survey, dependencies);
    if (dependencies.clock.now() >= deadline || findNewNote(initialReading, latestReading) !== undefined)
      return latestReading;
  }
}

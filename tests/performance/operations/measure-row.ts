import { processUsage } from "../../harness/process-usage";
import { untilQuiet } from "../until-quiet";
import type { Prepare, Row } from "./row";
import { Run } from "./run";
import type { Store } from "./store";

export interface Conditions {
  readonly rounds: number;
  /** Whether the members are restarted before each measurement. */
  readonly restarts: boolean;
  /** For a preparation, and again for what is timed. */
  readonly timeoutSeconds: number;
}

/** The figures of one round. `cpuMs` is the CPU time of all members and their brokers. */
export type RoundFigures = { readonly ms: number; readonly cpuMs: number };

/** One way to do a row's job, and how it went. */
export interface Outcome {
  readonly name: string;
  readonly rounds: RoundFigures[];
  /** After a failure, the remaining rounds are left out. */
  failure?: string;
}

/** The heartbeats of three idle clusters must stay below it. */
const QUIET = { cores: 0.45, stepMs: 100 };

/**
 * Measures a row in all stores. They take turns, and every second round runs backwards, because the speed of
 * a machine drifts.
 *
 * @param stores This build comes first.
 * @returns The outcomes in the order of the stores. The row's rival takes the place of etcd.
 */
export async function measureRow(
  row: Row,
  stores: readonly Store[],
  conditions: Conditions,
): Promise<Outcome[]> {
  const timeoutSeconds = Math.max(conditions.timeoutSeconds, row.timeoutSeconds ?? 0);
  const contenders = stores.map((store) => {
    const isRival = store.isEtcd && row.rival !== undefined;
    const { name, prepare } = isRival ? row.rival : { name: store.name, prepare: row.prepare };
    const outcome: Outcome = { name, rounds: [] };
    return { store: isRival ? stores[0]! : store, prepare, outcome, setUp: isRival ? undefined : row.setUp };
  });
  const attempt = async (outcome: Outcome, work: () => Promise<unknown>): Promise<void> => {
    if (outcome.failure !== undefined) return;
    await work().catch((error: unknown) => (outcome.failure = describe(error)));
  };
  await Promise.all(
    contenders.map(({ store, setUp, outcome }) =>
      attempt(outcome, async () => {
        if (setUp === undefined) return;
        await using run = new Run(store);
        await within(
          timeoutSeconds,
          run.connect(0).then(() => setUp(run)),
        );
      }),
    ),
  );
  for (let round = 0; round < conditions.rounds; round += 1)
    for (const { store, prepare, outcome } of round % 2 === 0 ? contenders : contenders.toReversed())
      await attempt(outcome, async () => {
        if (conditions.restarts) await store.restart();
        outcome.rounds.push(await measureOnce(store, prepare, { stores, round, timeoutSeconds }));
      });
  return contenders.map(({ outcome }) => outcome);
}

/** Waits for the background work of all stores, so that none pays for that of another. */
export function settle(stores: readonly Store[]): Promise<void> {
  return untilQuiet(
    stores.flatMap((store) => store.pids()),
    QUIET,
  );
}

async function measureOnce(
  store: Store,
  prepare: Prepare,
  {
    stores,
    round,
    timeoutSeconds,
  }: { readonly stores: readonly Store[]; readonly round: number; readonly timeoutSeconds: number },
): Promise<RoundFigures> {
  await using run = new Run(store);
  const job = await within(
    timeoutSeconds,
    run.connect(round).then(() => prepare(run)),
  );
  await settle(stores);
  const pids = store.pids();
  const cpuBefore = processUsage(pids).cpuSeconds;
  const from = performance.now();
  const figure = await within(timeoutSeconds, job());
  const ms = figure ?? performance.now() - from;
  return { ms, cpuMs: (processUsage(pids).cpuSeconds - cpuBefore) * 1000 };
}

async function within<T>(seconds: number, work: Promise<T>): Promise<T> {
  const late = Promise.withResolvers<never>();
  using _timer = setTimeout(() => late.reject(new Error(`no end within ${seconds} s`)), seconds * 1000);
  return await Promise.race([work, late.promise]);
}

function describe(error: unknown): string {
  return (error instanceof Error ? error.message : String(error))
    .replaceAll(/\s+/g, " ")
    .trim()
    .slice(0, 200);
}

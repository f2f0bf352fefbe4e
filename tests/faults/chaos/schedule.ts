import { setTimeout as pause } from "node:timers/promises";

import { randomChance, randomInteger, randomPick } from "@quorate/base";

import { shuffled, type Nemesis, type NemesisContext } from "./nemesis";
import { HEALED_LAST, nemesisOf, type Fault } from "./nemeses";

export interface ScheduleOptions {
  readonly faults: readonly Fault[];
  readonly durationMs: number;
  /** The longest fault, in milliseconds. */
  readonly faultMsMax: number;
  /** If true, each fault runs once and alone. Otherwise faults are chosen at random, and may overlap. */
  readonly isSequential?: boolean;
}

export interface ScheduleEvents {
  /** Called with a line of text for each step. */
  readonly onProgress: (line: string) => void;
  /** Called when all faults have ended and the cluster takes writes. */
  readonly onHealthy: () => Promise<void>;
}

const WARM_UP_MS = 5000;
const FAULT_MS_MIN = 100;
const EMPTY_PERIOD_CHANCE = 0.25;
const CONCURRENT_FAULTS_MAX = 3;
const WRITABLE_WITHIN_MS = 60_000;
const PAUSE_RANGE_MS = [300, 2500] as const;

/**
 * Waits for a while, then plays periods with some faults at once or none. All faults of a period end with it.
 *
 * @returns The number of faults, by name.
 * @throws {NotInTimeError} The cluster did not recover after its faults had ended.
 */
export async function runSchedule(
  options: ScheduleOptions,
  context: NemesisContext,
  events: ScheduleEvents,
): Promise<ReadonlyMap<Fault, number>> {
  const { prng } = context;
  const faultCounts = new Map<Fault, number>();
  const until = performance.now() + options.durationMs;
  await pause(WARM_UP_MS);
  const pendingFaults = [...options.faults];
  for (
    let period = 1;
    performance.now() < until || (options.isSequential === true && pendingFaults.length > 0);
    period += 1
  ) {
    const chosen =
      options.isSequential === true ? pendingFaults.splice(0, 1) : chooseFaults(context, options.faults);
    const faultMs = randomInteger(prng, FAULT_MS_MIN, options.faultMsMax);
    if (chosen.length === 0) {
      events.onProgress(`period ${period}: nothing for ${faultMs} ms`);
      await pause(faultMs);
    } else {
      await runPeriod(context, chosen, faultMs, (line) => events.onProgress(`period ${period}: ${line}`));
    }
    for (const fault of chosen) faultCounts.set(fault, (faultCounts.get(fault) ?? 0) + 1);
    const from = performance.now();
    context.cluster.healAll();
    await context.cluster.untilWritable(WRITABLE_WITHIN_MS);
    events.onProgress(`period ${period}: whole, writable after ${Math.round(performance.now() - from)} ms`);
    await events.onHealthy();
    await pause(randomInteger(prng, ...PAUSE_RANGE_MS));
  }
  return faultCounts;
}

function chooseFaults({ prng }: NemesisContext, faults: readonly Fault[]): readonly Fault[] {
  if (faults.length > 1 && randomChance(prng, EMPTY_PERIOD_CHANCE)) return [];
  const count = Math.min(faults.length, randomInteger(prng, 1, CONCURRENT_FAULTS_MAX));
  const chosen = Array.from({ length: count }, () => randomPick(prng, faults));
  return [...new Set(chosen)];
}

async function runPeriod(
  context: NemesisContext,
  chosen: readonly Fault[],
  faultMs: number,
  onProgress: (line: string) => void,
): Promise<void> {
  const ordered = shuffled(context.prng, chosen).toSorted(
    (a, b) => Number(HEALED_LAST.has(b)) - Number(HEALED_LAST.has(a)),
  );
  const started: { readonly fault: Fault; readonly nemesis: Nemesis }[] = [];
  for (const fault of ordered) {
    const nemesis = nemesisOf(fault, context);
    started.push({ fault, nemesis });
    onProgress(`${fault}: ${await nemesis.start()}`);
  }
  await pause(faultMs);
  for (const { fault, nemesis } of started.toReversed()) {
    await nemesis.heal();
    onProgress(`${fault}: healed after ${faultMs} ms or more`);
  }
}

import type { DirectMode } from "./direct-mode";
import { ddmin } from "./ddmin";
import type { Schedule } from "./schedule";
import { Simulation } from "./simulation";

/** A failing run without unneeded schedule items. */
export interface ShrunkRun {
  readonly seed: number;
  readonly schedule: Schedule;
  /** The error of the shrunk run. */
  readonly error: Error;
  /** The number of items in the original schedule. */
  readonly itemsBefore: number;
  readonly runs: number;
  /** True if no item can be removed. */
  readonly isMinimal: boolean;
}

/** Returns the error of a run, or `undefined` if it keeps all guarantees. */
export async function runForFailure(
  seed: number,
  schedule?: Schedule,
  direct?: DirectMode,
): Promise<Error | undefined> {
  try {
    await new Simulation(seed, schedule, direct).run();
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

/** @returns `undefined` if the seed doesn't fail. */
export async function shrinkSeed(
  seed: number,
  runsMax: number,
  progress?: (items: number) => void,
): Promise<ShrunkRun | undefined> {
  const { schedule } = new Simulation(seed);
  let error = await runForFailure(seed);
  if (error === undefined) return undefined;
  const kind = failureKind(error);
  const fails = async (items: Schedule): Promise<boolean> => {
    const failure = await runForFailure(seed, items);
    // Only the same kind of failure counts. Otherwise the shrinker would move from one mistake to another.
    if (failure === undefined || failureKind(failure) !== kind) return false;
    error = failure;
    progress?.(items.length);
    return true;
  };
  const { items, runs, isMinimal } = await ddmin(schedule, fails, runsMax);
  return { seed, schedule: items, error, itemsBefore: schedule.length, runs, isMinimal };
}

/** Returns the kind of a failure, without names and times. */
function failureKind(error: Error): string {
  return `${error.name}: ${error.message}`.slice(0, 60).replace(/[\d:].*/s, "");
}

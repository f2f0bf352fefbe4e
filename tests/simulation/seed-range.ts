import { randomInt } from "node:crypto";
import { InvalidArgumentError, Option, type Command } from "commander";

/** The flags that choose the seeds of a run. */
export interface SeedFlags {
  readonly first?: number;
  readonly seeds?: number;
  readonly minutes: number;
  readonly reportOnly?: true;
}

/**
 * New seeds begin above the fixed ones of the tests, and so far below those with a witness that no run gets
 * there.
 */
const NEW_SEEDS = { min: 1_000_000, max: 900_000_000 };

export function withSeedFlags(command: Command): Command {
  return command
    .option("--minutes <minutes>", "play new seeds for this time", parsePositiveNumber, 5)
    .addOption(
      new Option("--seeds <count>", "play so many seeds instead")
        .argParser(parsePositiveInteger)
        .conflicts("minutes"),
    )
    .option(
      "--first <seed>",
      "the first seed (default: a random one, but the lowest one with --seeds)",
      parsePositiveInteger,
    )
    .addOption(
      new Option("--report-only", "print the seeds that fail, but exit with 0 if most seeds pass").conflicts(
        "seeds",
      ),
    );
}

/**
 * Whether the failed seeds of a run fail the run. If half of the seeds fail, the search hasn't found a rare
 * case: the simulation or the product is broken, and the run fails also with `--report-only`.
 */
export function failsRun(
  { reportOnly }: SeedFlags,
  seeds: { readonly passed: number; readonly failed: number },
): boolean {
  return reportOnly ? seeds.failed >= seeds.passed : seeds.failed > 0;
}

/** Consecutive seeds: a number of them, or as many as begin within a time. */
export class SeedRange {
  readonly first: number;
  readonly #endMs: number;
  #taken = 0;

  /** @param offset Added to the first seed, unless the flags give that. */
  constructor(
    private readonly flags: SeedFlags,
    offset = 0,
    private readonly now: () => number = () => performance.now(),
  ) {
    const isTimed = flags.seeds === undefined;
    this.first = flags.first ?? offset + (isTimed ? randomInt(NEW_SEEDS.min, NEW_SEEDS.max) : 1);
    this.#endMs = isTimed ? now() + flags.minutes * 60_000 : Infinity;
  }

  /** @returns `undefined`: the run is over. Every run has at least one seed. */
  take(): number | undefined {
    const isOver = this.#taken === this.flags.seeds || (this.#taken > 0 && this.now() >= this.#endMs);
    return isOver ? undefined : this.first + this.#taken++;
  }
}

export function parsePositiveInteger(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1) throw new InvalidArgumentError("It must be 1 or more.");
  return value;
}

function parsePositiveNumber(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError("It must be a number above 0.");
  return Number(text);
}

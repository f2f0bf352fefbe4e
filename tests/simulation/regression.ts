import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { DirectMode } from "./direct-mode";
import type { Schedule } from "./schedule";

/** A stored run that once failed, or that fails with a mutant. */
export interface Regression {
  readonly seed: number;
  readonly schedule: Schedule;
  /** Default: "off". */
  readonly direct?: DirectMode;
  /** The bug that this run has found. */
  readonly why: string;
}

/** The directory in `tests/simulation`, also when the compiled code in `dist` runs. */
const DIRECTORY = join(__dirname.replace(/([\\/]tests)[\\/]dist([\\/])/, "$1$2"), "regressions");

export function regressionNames(): string[] {
  return readdirSync(DIRECTORY).flatMap((file) =>
    file.endsWith(".json") ? [file.slice(0, -".json".length)] : [],
  );
}

export function readRegression(name: string): Regression {
  return JSON.parse(readFileSync(join(DIRECTORY, `${name}.json`), "utf8")) as Regression;
}

/**
 * Writes one schedule item per line, so that items can be removed by hand.
 *
 * @returns The path of the file.
 */
export function writeRegression(name: string, { seed, why, schedule, direct = "off" }: Regression): string {
  mkdirSync(DIRECTORY, { recursive: true });
  const items = schedule.map((item) => `    ${JSON.stringify(item)}`).join(",\n");
  const file = join(DIRECTORY, `${name}.json`);
  const head = `  "seed": ${seed},\n  "why": ${JSON.stringify(why)},\n  "direct": "${direct}",`;
  writeFileSync(file, `{\n${head}\n  "schedule": [\n${items}\n  ]\n}\n`);
  return file;
}

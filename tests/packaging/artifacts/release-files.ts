import { appendFileSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";

/** The directory with the files of the release. Set by the global setup, or by people who have built one. */
const DIRECTORY_VARIABLE = "QUORATE_RELEASE_FOLDER";
/** Set by the global setup if the directory is its own. */
const TEMPORARY_VARIABLE = "QUORATE_RELEASE_TEMPORARY";
/**
 * The file that appears when the build has ended. It contains the error of a failed build, and is empty
 * otherwise.
 */
const RESULT = "result.txt";
const TIMES = "times.txt";

/**
 * npm copies hundreds of megabytes, and most of them are compressed twice. The first release also compiles
 * RocksDB twice.
 */
export const BUILD_MS = 60 * 60_000;

export function offerRelease(directory: string): void {
  process.env[DIRECTORY_VARIABLE] = directory;
  process.env[TEMPORARY_VARIABLE] = "yes";
}

export function isTemporary(): boolean {
  return process.env[TEMPORARY_VARIABLE] === "yes";
}

/**
 * @param failure Lets every spec here fail. An error thrown by the global setup would end the specs of all
 *   other directories too.
 */
export function noteResult(failure = ""): void {
  const path = join(releaseDirectory(), RESULT);
  writeFileSync(`${path}.new`, failure);
  // No spec may read a part of the error.
  renameSync(`${path}.new`, path);
}

export function releaseDirectory(): string {
  return process.env[DIRECTORY_VARIABLE] ?? "";
}

/**
 * Waits until the global setup's build has ended.
 *
 * @returns Its error, or an empty string.
 */
export async function buildResult(): Promise<string> {
  const path = join(releaseDirectory(), RESULT);
  await eventually("the release to be built", { withinMs: BUILD_MS, everyMs: 250 }, () => existsSync(path));
  return readFileSync(path, "utf8");
}

/**
 * Waits for the build.
 *
 * @returns The path of the only file whose name matches.
 * @throws {Error} The release was not built.
 */
export async function releaseFile(pattern: RegExp): Promise<string> {
  const failure = isTemporary() ? await buildResult() : "";
  if (failure !== "") throw new Error(failure);
  const directory = releaseDirectory();
  return join(
    directory,
    readdirSync(directory).find((name) => pattern.test(name))!,
  );
}

/** Measures steps, and notes a line for the summary that is printed after all specs. */
export class Stopwatch {
  readonly #steps: string[] = [];

  constructor(private readonly what: string) {}

  async measure<T>(step: string, work: () => Promise<T>): Promise<T> {
    const startedAt = performance.now();
    const result = await work();
    this.#steps.push(`${step} ${((performance.now() - startedAt) / 1000).toFixed(1)} s`);
    return result;
  }

  note(): void {
    const line = `${this.what.padEnd(18)} ${this.#steps.join(", ")}\n`;
    appendFileSync(join(releaseDirectory(), TIMES), line);
  }
}

export function notedTimes(): string {
  const path = join(releaseDirectory(), TIMES);
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

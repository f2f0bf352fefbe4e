import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { RevisionAge } from "./history-samples";

const FILE = "history-ages.json";
const SAVE_EVERY_MS = 30_000;

interface Contents {
  readonly directoryId: string;
  /** Oldest first: a revision, and the time by which it was reached, in milliseconds since 1970. */
  readonly reached: readonly (readonly [revision: number, time: number])[];
}

/**
 * Keeps the ages of revisions over a restart, for the mode "space". The file is only a hint: without it, all history counts as
 * written at the start.
 */
export class HistoryAgesFile implements AsyncDisposable {
  readonly #path: string;
  #ages: (() => readonly RevisionAge[]) | undefined;
  #timer: Timer | undefined;
  #savedRevision: Revision | undefined;
  #saving = Promise.resolve();

  constructor(
    private readonly options: { readonly dataDir: string; readonly directoryId: string },
    private readonly dependencies: { readonly clock: Clock; readonly wallClock: () => number },
  ) {
    this.#path = join(options.dataDir, FILE);
  }

  read(): RevisionAge[] {
    const now = this.dependencies.wallClock();
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- at the start
      const { directoryId, reached } = JSON.parse(readFileSync(this.#path, "utf8")) as Contents;
      const isOrdered = reached.every(([revision, time], at) => {
        const [revisionBefore, timeBefore] = reached[at - 1] ?? [-Infinity, 0];
        return Number.isSafeInteger(revision) && revision > revisionBefore && time >= timeBefore;
      });
      // After a restore the same revisions stand for other changes.
      if (directoryId !== this.options.directoryId || !isOrdered) return [];
      return reached.map(([revision, time]) => ({
        revision: revision as Revision,
        ageMs: Math.max(0, now - time),
      }));
    } catch {
      return [];
    }
  }

  /** Saves the ages regularly, and at the end. */
  keep(ages: () => readonly RevisionAge[]): void {
    this.#ages = ages;
    this.#timer = this.dependencies.clock.setTimer(SAVE_EVERY_MS, () => {
      this.#saving = this.#saving.then(() => this.#save());
      this.keep(ages);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#timer?.cancel();
    await this.#saving;
    await this.#save();
  }

  async #save(): Promise<void> {
    const ages = this.#ages?.() ?? [];
    const newest = ages.at(-1)?.revision;
    if (newest === this.#savedRevision) return;
    const now = this.dependencies.wallClock();
    const reached = ages.map(({ revision, ageMs }) => [revision, Math.ceil(now - ageMs)] as const);
    const contents: Contents = { directoryId: this.options.directoryId, reached };
    try {
      await writeFile(`${this.#path}.new`, JSON.stringify(contents));
      await rename(`${this.#path}.new`, this.#path);
      this.#savedRevision = newest;
    } catch {
      // The disk is full, or the directory is gone.
    }
  }
}

import { randomFillSync } from "node:crypto";
import { existsSync, rmSync, statSync, truncateSync } from "node:fs";
import { open, rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { pause, type Clock, type Timer } from "@quorate/base";
import { inspectFileSystem } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/** The name of the ballast file in the data directory. */
export const BALLAST_FILE = "ballast";

export interface BallastOptions {
  readonly dataDir: string;
  /** The size of the file. 0: there is no ballast. */
  readonly ballastBytes: number;
}

export interface BallastDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Returns how many bytes this process may still write to the file system of a directory. Default: asks the
   * file system.
   */
  readonly freeBytes?: (directory: string) => Promise<number>;
}

/** How often free space is checked, in milliseconds. */
export const BALLAST_CHECK_MS = 10_000;
/** The ballast takes at most this fraction of the free space, so that it does not fill the disk itself. */
const FREE_FRACTION_MAX = 1 / 4;
/**
 * The ballast file is written and synced in steps of this size, so that a sync of the Raft log never waits
 * for more than one step.
 */
const WRITE_STEP_BYTES = 1024 * 1024;
const WRITE_STEP_PAUSE_MS = 20;

/**
 * Reserves disk space in a file of random bytes beside the databases. A member exits when its disk is full,
 * and needs free space to reopen its databases, because RocksDB writes new files during recovery.
 * `deleteBallast` then frees the reserved space.
 */
export class Ballast implements AsyncDisposable {
  #timer: Timer | undefined;
  #growthInProgress: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(
    private readonly options: BallastOptions,
    private readonly dependencies: BallastDependencies,
  ) {}

  /** Starts the periodic check that grows the ballast file when there is enough free space. */
  start(): void {
    if (this.options.ballastBytes === 0) return;
    this.#timer = this.dependencies.clock.setTimer(BALLAST_CHECK_MS, () => {
      this.#growthInProgress = this.growIfPossible().finally(() => {
        if (!this.#isStopped) this.start();
      });
    });
  }

  /**
   * Grows the ballast to its full size, if there is enough free space. Never throws, because a member can run
   * without a ballast.
   */
  async growIfPossible(): Promise<void> {
    const { dataDir, ballastBytes } = this.options;
    const { logger } = this.dependencies;
    const path = join(dataDir, BALLAST_FILE);
    try {
      const missingBytes = ballastBytes - ((await stat(path).catch(() => undefined))?.size ?? 0);
      if (missingBytes <= 0 || (await this.#freeBytes()) * FREE_FRACTION_MAX < missingBytes) return;
      if (await this.#grow(path)) logger.info("the ballast file is complete", { bytes: ballastBytes });
    } catch (error) {
      logger.warn("the ballast file could not be written", { error: error as Error });
      await rm(path, { force: true }).catch(() => undefined);
    }
  }

  /** Stops the periodic check, and waits for a write in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#growthInProgress;
  }

  /**
   * Appends to the ballast file until it has its full size.
   *
   * @returns False if it stopped early, because free space ran low or the process is stopping.
   */
  async #grow(path: string): Promise<boolean> {
    const { ballastBytes } = this.options;
    await using file = await open(path, "a", 0o600);
    for (let { size } = await file.stat(); size < ballastBytes; { size } = await file.stat()) {
      if (this.#isStopped || (await this.#freeBytes()) < ballastBytes) return false;
      // Random bytes, because a file system can't compress them.
      await file.write(randomFillSync(new Uint8Array(Math.min(WRITE_STEP_BYTES, ballastBytes - size))));
      await file.datasync();
      await pause(WRITE_STEP_PAUSE_MS);
    }
    return true;
  }

  #freeBytes(): Promise<number> {
    return (this.dependencies.freeBytes ?? freeBytes)(this.options.dataDir);
  }
}

/* eslint-disable quorate/no-blocking-calls -- the rest runs at the start, or when the start has failed */

/**
 * Deletes the ballast file if the disk is nearly full, and shrinks it if `--ballast-bytes` was lowered.
 * Called before the databases are opened.
 */
export function trimBallastAtStart(
  options: BallastOptions,
  dependencies: { readonly logger: Logger; readonly freeBytes?: (directory: string) => number },
): void {
  const { dataDir, ballastBytes } = options;
  const path = join(dataDir, BALLAST_FILE);
  const size = sizeOf(path);
  if (size === 0) return;
  const availableBytes = dependencies.freeBytes?.(dataDir) ?? inspectFileSystem(dataDir).freeBytes;
  if (availableBytes < ballastBytes) return deleteBallast(dataDir, dependencies.logger);
  if (size > ballastBytes) {
    if (ballastBytes === 0) rmSync(path);
    else truncateSync(path, ballastBytes);
  }
}

/** Frees the space of the ballast for the next start. Does nothing if there is no ballast. */
export function deleteBallast(dataDir: string, logger: Logger): void {
  const path = join(dataDir, BALLAST_FILE);
  if (!existsSync(path)) return;
  const bytes = sizeOf(path);
  rmSync(path, { force: true });
  logger.error(
    "the disk is nearly full: the ballast file was deleted to make room. Free some space, because there is no other reserve",
    {
      bytes,
      dataDir,
    },
  );
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

async function freeBytes(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}

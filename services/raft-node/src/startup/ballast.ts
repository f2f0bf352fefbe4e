import { randomFillSync } from "node:crypto";
import { existsSync, rmSync, statSync, truncateSync } from "node:fs";
import { open, rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { pause, type Clock, type Timer } from "@quorate/base";
import { inspectFileSystem } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/** The file's name in the data directory. */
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
 * The file is written and synced in steps of this size, so that the syncs of the log wait for one step at
 * most.
 */
const STEP_BYTES = 1024 * 1024;
const STEP_PAUSE_MS = 20;

/**
 * Reserves space for a full disk: a file of random bytes beside the databases. A member ends when its disk is
 * full. It needs free space to open its databases again, because RocksDB writes new files during recovery.
 * `deleteBallast` frees the space.
 */
export class Ballast implements AsyncDisposable {
  #timer: Timer | undefined;
  #growing: Promise<void> = Promise.resolve();
  #stopped = false;

  constructor(
    private readonly options: BallastOptions,
    private readonly dependencies: BallastDependencies,
  ) {}

  /** Checks for free space until it is disposed of. */
  start(): void {
    if (this.options.ballastBytes === 0) return;
    this.#timer = this.dependencies.clock.setTimer(BALLAST_CHECK_MS, () => {
      this.#growing = this.growIfPossible().finally(() => {
        if (!this.#stopped) this.start();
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
      const missing = ballastBytes - ((await stat(path).catch(() => undefined))?.size ?? 0);
      if (missing <= 0 || (await this.#freeBytes()) * FREE_FRACTION_MAX < missing) return;
      if (await this.#grow(path)) logger.info("the ballast file is complete", { bytes: ballastBytes });
    } catch (error) {
      logger.warn("the ballast file could not be written", { error: error as Error });
      await rm(path, { force: true }).catch(() => undefined);
    }
  }

  /** Waits for the current step. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#growing;
  }

  /** @returns Whether the ballast is complete. Free space may have shrunk, or this process may be ending. */
  async #grow(path: string): Promise<boolean> {
    const { ballastBytes } = this.options;
    await using file = await open(path, "a", 0o600);
    for (let { size } = await file.stat(); size < ballastBytes; { size } = await file.stat()) {
      if (this.#stopped || (await this.#freeBytes()) < ballastBytes) return false;
      // Random bytes, because a file system can't compress them.
      await file.write(randomFillSync(new Uint8Array(Math.min(STEP_BYTES, ballastBytes - size))));
      await file.datasync();
      await pause(STEP_PAUSE_MS);
    }
    return true;
  }

  #freeBytes(): Promise<number> {
    return (this.dependencies.freeBytes ?? freeBytes)(this.options.dataDir);
  }
}

/* eslint-disable quorate/no-blocking-calls -- the rest runs at the start, or when the start has failed */

/**
 * Called before the databases are opened. Removes the ballast if the disk is nearly full, and shrinks it if
 * the option is smaller now.
 */
export function trimBallastAtStart(
  options: BallastOptions,
  dependencies: { readonly logger: Logger; readonly freeBytes?: (directory: string) => number },
): void {
  const { dataDir, ballastBytes } = options;
  const path = join(dataDir, BALLAST_FILE);
  const size = sizeOf(path);
  if (size === 0) return;
  const free = dependencies.freeBytes?.(dataDir) ?? inspectFileSystem(dataDir).freeBytes;
  if (free < ballastBytes) return deleteBallast(dataDir, dependencies.logger);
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

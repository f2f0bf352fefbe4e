/* eslint-disable quorate/no-blocking-calls -- /proc is no disk */
import { readdirSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";

/**
 * The fraction of the descriptor reserve that each kind of connection must leave free. Half of it always
 * remains for the store, and for the start of a broker.
 */
const RESERVE_LEFT_FREE = { client: 1, refusal: 0.85, monitoring: 0.7, member: 0.5 } as const;
/** The size of the reserve: a fraction of the descriptor limit, with a minimum. */
const RESERVE = { fraction: 0.2, min: 40 };
/**
 * How long a count of the open files is cached. Counting is slow if there are many, and matters little far
 * from the limit.
 */
const COUNT_CACHE_MS = { nearLimit: 250, otherwise: 10_000 };

/**
 * The priority class of a connection. "refusal" is a client that is accepted only to be told that the server
 * is full.
 */
export type ConnectionKind = keyof typeof RESERVE_LEFT_FREE;

/**
 * Returns how many files this process has open. `undefined` without /proc, or if no descriptor is free to
 * read it.
 */
export function openFileCount(): number | undefined {
  try {
    return readdirSync("/proc/self/fd").length;
  } catch {
    return undefined;
  }
}

/**
 * Returns how many files this process may open. `undefined` without /proc or a limit. Node raises the soft
 * limit to the hard one.
 */
export function openFilesMax(): number | undefined {
  try {
    const soft = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}

/**
 * Keeps the connections of all ports from taking the last file descriptors. A store that can't open a file
 * ends the process.
 */
export class FileDescriptorBudget {
  #max: number | undefined;
  /** Descriptors of admitted connections. */
  #connectionFiles = 0;
  #otherFiles = 0;
  #countedAt = -Infinity;

  constructor(
    private readonly system = { max: openFilesMax, count: openFileCount, now: () => performance.now() },
  ) {}

  /**
   * Admits a connection if enough descriptors are free, and counts it until it is closed.
   *
   * @param files 2 if the connection is proxied through another one.
   * @returns False if it is not admitted. The caller must close it then.
   */
  admit(socket: Pick<Socket, "once">, kind: ConnectionKind, files = 1): boolean {
    this.#recountIfStale();
    const max = this.#max ?? Infinity;
    const reserve = Math.max(RESERVE.min, (this.#max ?? 0) * RESERVE.fraction);
    if (this.#otherFiles + this.#connectionFiles + files > max - reserve * RESERVE_LEFT_FREE[kind])
      return false;
    this.#connectionFiles += files;
    socket.once("close", () => (this.#connectionFiles -= files));
    return true;
  }

  #recountIfStale(): void {
    const { max, count, now } = this.system;
    const isNearLimit = 2 * (this.#otherFiles + this.#connectionFiles) > (this.#max ?? Infinity);
    if (now() - this.#countedAt < (isNearLimit ? COUNT_CACHE_MS.nearLimit : COUNT_CACHE_MS.otherwise)) return;
    this.#countedAt = now();
    this.#max = max() ?? this.#max; // an operator may change it while the process runs
    if (this.#max !== undefined)
      this.#otherFiles = Math.max(0, (count() ?? this.#max) - this.#connectionFiles);
  }
}

/** The descriptor budget of this process. The main thread serves all its ports. */
export const FILE_DESCRIPTORS = new FileDescriptorBudget();

/* eslint-disable quorate/no-blocking-calls -- /proc is no disk */
import { readdirSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";

/**
 * Some file descriptors are held in reserve. A new connection is accepted only if it leaves a fraction of
 * that reserve free, and this table gives the fraction for each kind of connection. At least half of the
 * reserve always remains for the store, and for starting a broker.
 */
const RESERVE_FRACTION_TO_LEAVE_FREE = { client: 1, refusal: 0.85, monitoring: 0.7, member: 0.5 } as const;
/** How many file descriptors are held in reserve: a fraction of the process's limit, but at least `min`. */
const DESCRIPTOR_RESERVE = { fraction: 0.2, min: 40 };
/**
 * How long a count of the open files is cached. Counting is slow with many open files, and accuracy matters
 * only near the descriptor limit.
 */
const COUNT_CACHE_MS = { nearLimit: 250, otherwise: 10_000 };

/**
 * The priority class of a connection. "refusal" is a client that is accepted only to be told that the server
 * is full.
 */
export type ConnectionKind = keyof typeof RESERVE_FRACTION_TO_LEAVE_FREE;

/**
 * Returns how many files this process has open. Returns `undefined` if /proc is missing, or if no file
 * descriptor is free for reading /proc.
 */
export function openFileCount(): number | undefined {
  try {
    return readdirSync("/proc/self/fd").length;
  } catch {
    return undefined;
  }
}

/**
 * Returns how many files this process may open, or `undefined` if /proc is missing or there is no limit. Node
 * raises the soft limit to the hard limit.
 */
export function openFilesMax(): number | undefined {
  try {
    const softLimit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return softLimit === undefined ? undefined : Number(softLimit);
  } catch {
    return undefined;
  }
}

/**
 * Keeps incoming connections, across all listening ports, from using up the last file descriptors. If the
 * store can't open a file, the process exits.
 */
export class FileDescriptorBudget {
  #openFilesMax: number | undefined;
  /** The number of file descriptors that accepted connections use. */
  #connectionFileCount = 0;
  /** The number of open file descriptors that don't belong to accepted connections, at the last count. */
  #otherFileCount = 0;
  #countedAt = -Infinity;

  constructor(
    private readonly system = { max: openFilesMax, count: openFileCount, now: () => performance.now() },
  ) {}

  /**
   * Admits a connection if enough file descriptors are free, and counts the connection until it is closed.
   *
   * @param descriptorCount How many descriptors the connection uses: 2 if it is proxied through a second
   *   connection.
   * @returns False if the connection is refused. The caller must then close it.
   */
  admit(socket: Pick<Socket, "once">, kind: ConnectionKind, descriptorCount = 1): boolean {
    this.#recountIfStale();
    const descriptorLimit = this.#openFilesMax ?? Infinity;
    const reservedDescriptors = Math.max(
      DESCRIPTOR_RESERVE.min,
      (this.#openFilesMax ?? 0) * DESCRIPTOR_RESERVE.fraction,
    );
    if (
      this.#otherFileCount + this.#connectionFileCount + descriptorCount >
      descriptorLimit - reservedDescriptors * RESERVE_FRACTION_TO_LEAVE_FREE[kind]
    )
      return false;
    this.#connectionFileCount += descriptorCount;
    socket.once("close", () => (this.#connectionFileCount -= descriptorCount));
    return true;
  }

  #recountIfStale(): void {
    const { max, count, now } = this.system;
    const isNearLimit =
      2 * (this.#otherFileCount + this.#connectionFileCount) > (this.#openFilesMax ?? Infinity);
    if (now() - this.#countedAt < (isNearLimit ? COUNT_CACHE_MS.nearLimit : COUNT_CACHE_MS.otherwise)) return;
    this.#countedAt = now();
    // An operator may change the limit while the process runs.
    this.#openFilesMax = max() ?? this.#openFilesMax;
    if (this.#openFilesMax !== undefined)
      this.#otherFileCount = Math.max(0, (count() ?? this.#openFilesMax) - this.#connectionFileCount);
  }
}

/**
 * The file descriptor budget of this process. One budget is enough, because the main thread serves all
 * listening ports.
 */
export const FILE_DESCRIPTORS = new FileDescriptorBudget();

/* eslint-disable quorate/no-blocking-calls -- /proc is no disk */
import { readdirSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";

/** Who may take how much of the reserve. Half of it always remains for the store, and for the start of a broker. */
const RESERVE_LEFT = { client: 1, refusal: 0.85, monitoring: 0.7, member: 0.5 } as const;
const RESERVE = { part: 0.2, min: 40 };
/** How long a count of the open files is used. Counting takes long if there are many, and matters little far from the limit. */
const COUNT_MS = { nearLimit: 250, otherwise: 10_000 };

/** "refusal": a client that is only told that there is no room. */
export type ConnectionKind = keyof typeof RESERVE_LEFT;

/** Returns how many files this process has open; `undefined` without /proc, or if none is left to ask with. */
export function openFileCount(): number | undefined {
  try {
    return readdirSync("/proc/self/fd").length;
  } catch {
    return undefined;
  }
}

/** Returns how many it may open; `undefined` without /proc or a limit. Node raises the soft limit to the hard one. */
export function openFilesMax(): number | undefined {
  try {
    const soft = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}

/** Keeps the connections of all ports from taking the last file descriptors. A store that can't open a file ends the process. */
export class OpenFiles {
  #max: number | undefined;
  /** Descriptors of admitted connections. */
  #held = 0;
  #others = 0;
  #countedAt = -Infinity;

  constructor(
    private readonly system = { max: openFilesMax, count: openFileCount, now: () => performance.now() },
  ) {}

  /**
   * Counts a connection until it is closed.
   *
   * @param files 2 if it is passed on through another connection.
   * @returns False if there is no room. The caller closes it then.
   */
  admit(socket: Pick<Socket, "once">, kind: ConnectionKind, files = 1): boolean {
    this.#countIfOld();
    const max = this.#max ?? Infinity;
    const reserve = Math.max(RESERVE.min, (this.#max ?? 0) * RESERVE.part);
    if (this.#others + this.#held + files > max - reserve * RESERVE_LEFT[kind]) return false;
    this.#held += files;
    socket.once("close", () => (this.#held -= files));
    return true;
  }

  #countIfOld(): void {
    const { max, count, now } = this.system;
    const isNear = 2 * (this.#others + this.#held) > (this.#max ?? Infinity);
    if (now() - this.#countedAt < (isNear ? COUNT_MS.nearLimit : COUNT_MS.otherwise)) return;
    this.#countedAt = now();
    this.#max = max() ?? this.#max; // an operator may change it while the process runs
    if (this.#max !== undefined) this.#others = Math.max(0, (count() ?? this.#max) - this.#held);
  }
}

/** The files of this process. All its ports are served by the main thread. */
export const PROCESS_FILES = new OpenFiles();

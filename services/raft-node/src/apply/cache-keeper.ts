import { everyBeat, type Clock, type Timer } from "@quorate/base";
import type { CacheBudget } from "@quorate/service";
import type { StateMachine } from "@quorate/state-machine";
import type { BackgroundPace } from "../disk/background-pace";

/** The memory that the process has for the cache. */
export interface CacheRoom extends Pick<CacheBudget, "bytesMin" | "freeBytes"> {
  /** What the process may still take before it is short of memory. Negative beyond that. */
  readonly roomBytes: () => number;
}

export interface CacheKeeperDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "cache"> };
  readonly clock: Clock;
  readonly background: Pick<BackgroundPace, "afterRest">;
  /** Default: the cache may always have its largest size. */
  readonly cacheRoom?: CacheRoom | undefined;
}

const LIMIT_EVERY_MS = 1000;

/** Lets the cache of key-values grow into free memory, and makes it give memory back when the process is short of it. */
export class CacheKeeper {
  #beat: Timer | undefined;
  #step: Timer | undefined;
  /** The cache that has got a limit. A snapshot or an exception replaces it. */
  #limited: StateMachine["cache"] | undefined;

  constructor(private readonly dependencies: CacheKeeperDependencies) {
    this.resume();
  }

  /** Must be called after reads, once their responses are encoded. */
  tidy(): void {
    const { state, background } = this.dependencies;
    if (!state.stateMachine.cache.tidy()) return;
    this.#step ??= background.afterRest(() => {
      this.#step = undefined;
      this.tidy();
    });
  }

  /** Called before a snapshot replaces the state. */
  pause(): void {
    this.#beat?.cancel();
    this.#step?.cancel();
    this.#beat = this.#step = undefined;
  }

  resume(): void {
    const { clock, cacheRoom } = this.dependencies;
    if (cacheRoom === undefined) return;
    this.#setLimit(cacheRoom);
    this.#beat ??= everyBeat(clock, LIMIT_EVERY_MS, () => {
      this.#setLimit(cacheRoom);
      this.tidy();
    });
  }

  /** Between its two thresholds the limit stays, so that garbage which comes and goes doesn't make the cache drop and load rows. */
  #setLimit({ bytesMin, freeBytes, roomBytes }: CacheRoom): void {
    const { cache } = this.dependencies.state.stateMachine;
    if (cache !== this.#limited) cache.limit = bytesMin;
    this.#limited = cache;
    const room = roomBytes();
    if (room > freeBytes) cache.limit = Math.max(bytesMin, cache.bytes + room - freeBytes);
    else if (room < 0) cache.limit = Math.max(bytesMin, cache.bytes + room - freeBytes / 2);
  }
}

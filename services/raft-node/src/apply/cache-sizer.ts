import { setAlignedInterval, type Clock, type Timer } from "@quorate/base";
import type { CacheBudget } from "@quorate/memory";
import type { StateMachine } from "@quorate/state-machine";
import type { BackgroundPace } from "../disk/background-pace";

/**
 * The memory that the process has for the cache of key-values. `bytesMin` is the size that the cache may
 * always have. `freeBytes` is how much memory must stay free for the cache to grow.
 */
export interface CacheHeadroom extends Pick<CacheBudget, "bytesMin" | "freeBytes"> {
  /**
   * How many more bytes the process may allocate before it is short of memory. Negative if it is short
   * already.
   */
  readonly headroomBytes: () => number;
}

export interface CacheSizerDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "cache"> };
  readonly clock: Clock;
  readonly background: Pick<BackgroundPace, "scheduleStep">;
  /** The memory that is available for the cache. Default: the cache may always have its largest size. */
  readonly cacheHeadroom?: CacheHeadroom | undefined;
}

const CACHE_RESIZE_INTERVAL_MS = 1000;

/**
 * Lets the cache of key-values grow into free memory, and makes it give memory back when the process is short
 * of it.
 */
export class CacheSizer {
  #resizeTimer: Timer | undefined;
  #evictionTimer: Timer | undefined;
  /** The cache instance whose limit was last set. A snapshot or an exception replaces the instance. */
  #limitedCache: StateMachine["cache"] | undefined;

  constructor(private readonly dependencies: CacheSizerDependencies) {
    this.resume();
  }

  /**
   * Shrinks the cache to its limit, in steps. Must be called after reads, once their responses are encoded.
   */
  trim(): void {
    const { state, background } = this.dependencies;
    if (!state.stateMachine.cache.reclaim()) return;
    this.#evictionTimer ??= background.scheduleStep(() => {
      this.#evictionTimer = undefined;
      this.trim();
    });
  }

  /** Called before a snapshot replaces the state. */
  pause(): void {
    this.#resizeTimer?.cancel();
    this.#evictionTimer?.cancel();
    this.#resizeTimer = undefined;
    this.#evictionTimer = undefined;
  }

  resume(): void {
    const { clock, cacheHeadroom } = this.dependencies;
    if (cacheHeadroom === undefined) return;
    this.#setLimit(cacheHeadroom);
    this.#resizeTimer ??= setAlignedInterval(clock, CACHE_RESIZE_INTERVAL_MS, () => {
      this.#setLimit(cacheHeadroom);
      this.trim();
    });
  }

  /**
   * Sets the cache's limit from the headroom: the bytes that the process may still allocate before it is
   * short of memory. While the headroom is between 0 and `freeBytes`, the limit doesn't change. Otherwise
   * short-lived garbage would make the cache evict and reload rows.
   */
  #setLimit({ bytesMin, freeBytes, headroomBytes }: CacheHeadroom): void {
    const { cache } = this.dependencies.state.stateMachine;
    if (cache !== this.#limitedCache) cache.limit = bytesMin;
    this.#limitedCache = cache;
    const headroom = headroomBytes();
    if (headroom > freeBytes) cache.limit = Math.max(bytesMin, cache.bytes + headroom - freeBytes);
    else if (headroom < 0) cache.limit = Math.max(bytesMin, cache.bytes + headroom - freeBytes / 2);
  }
}

import { BytePacer } from "@quorate/base";

const DEFAULT_BYTES_PER_SECOND = 32 * 1024 * 1024;
/**
 * The fraction of all CPUs that a preparation may use. A busy etcd then keeps more than nine tenths of what
 * it had.
 */
const CPU_FRACTION = 0.06;
/** etcd counts as idle if its consistent index stays the same for so long. */
const IDLE_MS = 2000;
/**
 * The most CPU time that counts for one step. The start of the process and its other work don't cause longer
 * pauses.
 */
const STEP_CPU_MS_MAX = 200;

export interface ThrottleOptions {
  /** `undefined`: the default rate, and a small share of the processors while etcd writes. */
  readonly bytesPerSecond: number | undefined;
  readonly processors: number;
}

/** Decides how long a preparation pauses after each step. */
export class Throttle {
  readonly #pacer: BytePacer;
  #lastCpuTimeMs: number;
  #index: number | undefined;
  #busyUntil = 0;

  constructor(
    private readonly options: ThrottleOptions,
    private readonly dependencies: { readonly now: () => number; readonly cpuTimeMs: () => number },
  ) {
    this.#pacer = new BytePacer(options.bytesPerSecond ?? DEFAULT_BYTES_PER_SECOND, dependencies.now());
    this.#lastCpuTimeMs = dependencies.cpuTimeMs();
  }

  /**
   * Returns how many milliseconds to pause after a step.
   *
   * @param step `index` is etcd's consistent index. With `isUrgent`, only the byte rate is limited.
   */
  pauseAfter(step: { readonly bytes: number; readonly index: number; readonly isUrgent: boolean }): number {
    const { bytesPerSecond, processors } = this.options;
    const now = this.dependencies.now();
    const cpuTimeMs = this.dependencies.cpuTimeMs();
    if (step.index !== (this.#index ?? step.index)) this.#busyUntil = now + IDLE_MS;
    const usedMs = Math.min(cpuTimeMs - this.#lastCpuTimeMs, STEP_CPU_MS_MAX);
    const limitsCpu = bytesPerSecond === undefined && now < this.#busyUntil && !step.isUrgent;
    this.#pacer.charge(step.bytes, now, limitsCpu ? usedMs / (CPU_FRACTION * processors) : 0);
    this.#index = step.index;
    this.#lastCpuTimeMs = cpuTimeMs;
    return this.#pacer.waitMs(now);
  }
}

import { BytePacer } from "@quorate/base";

const DEFAULT_BYTES_PER_SECOND = 32 * 1024 * 1024;
/**
 * The fraction of all CPUs that copying etcd's data may use. A busy etcd then keeps more than 90% of its
 * performance.
 */
const CPU_FRACTION_MAX = 0.06;
/** etcd counts as idle if its consistent index stays the same for so long. */
const ETCD_IDLE_AFTER_MS = 2000;
/**
 * The maximum CPU time that is charged to one copy step. The cap keeps process startup and other unrelated
 * work from causing long pauses.
 */
const STEP_CPU_MS_MAX = 200;

export interface ThrottleOptions {
  /**
   * The read rate limit. If `undefined`, the default rate applies, and CPU use is also limited while etcd is
   * writing.
   */
  readonly bytesPerSecond: number | undefined;
  /** The number of CPUs of this machine. */
  readonly processors: number;
}

/**
 * Decides how long to pause after each step of copying a running etcd's data, so that etcd isn't slowed down.
 */
export class Throttle {
  readonly #pacer: BytePacer;
  #lastCpuTimeMs: number;
  #lastConsistentIndex: number | undefined;
  /** The time until which etcd counts as busy, because it has written recently. */
  #etcdBusyUntil = 0;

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
    if (step.index !== (this.#lastConsistentIndex ?? step.index))
      this.#etcdBusyUntil = now + ETCD_IDLE_AFTER_MS;
    const usedCpuMs = Math.min(cpuTimeMs - this.#lastCpuTimeMs, STEP_CPU_MS_MAX);
    const limitsCpu = bytesPerSecond === undefined && now < this.#etcdBusyUntil && !step.isUrgent;
    this.#pacer.charge(step.bytes, now, limitsCpu ? usedCpuMs / (CPU_FRACTION_MAX * processors) : 0);
    this.#lastConsistentIndex = step.index;
    this.#lastCpuTimeMs = cpuTimeMs;
    return this.#pacer.waitMs(now);
  }
}

import { BytePacer } from "@quorate/base";

const DEFAULT_BYTES_PER_SECOND = 32 * 1024 * 1024;
/** Of all processors. A busy etcd then keeps more than nine tenths of what it had. */
const PROCESSOR_SHARE = 0.06;
/** etcd counts as idle if its consistent index stays the same for so long. */
const IDLE_MS = 2000;
/** The start of the process and its other work are not made up for. */
const STEP_PROCESSOR_MS_MAX = 200;

export interface ThrottleOptions {
  /** `undefined`: the default rate, and a small share of the processors while etcd writes. */
  readonly bytesPerSecond: number | undefined;
  readonly processors: number;
}

/** Decides how long a preparation pauses after each step. */
export class Throttle {
  readonly #pacer: BytePacer;
  #processorMs: number;
  #index: number | undefined;
  #busyUntil = 0;

  constructor(
    private readonly options: ThrottleOptions,
    private readonly dependencies: { readonly now: () => number; readonly processorMs: () => number },
  ) {
    this.#pacer = new BytePacer(options.bytesPerSecond ?? DEFAULT_BYTES_PER_SECOND, dependencies.now());
    this.#processorMs = dependencies.processorMs();
  }

  /** @param step `index`: etcd's consistent index. `isUrgent`: only the rate counts. @returns Milliseconds. */
  pauseAfter(step: { readonly bytes: number; readonly index: number; readonly isUrgent: boolean }): number {
    const { bytesPerSecond, processors } = this.options;
    const now = this.dependencies.now();
    const processorMs = this.dependencies.processorMs();
    if (step.index !== (this.#index ?? step.index)) this.#busyUntil = now + IDLE_MS;
    const usedMs = Math.min(processorMs - this.#processorMs, STEP_PROCESSOR_MS_MAX);
    const isShared = bytesPerSecond === undefined && now < this.#busyUntil && !step.isUrgent;
    this.#pacer.count(step.bytes, now, isShared ? usedMs / (PROCESSOR_SHARE * processors) : 0);
    this.#index = step.index;
    this.#processorMs = processorMs;
    return this.#pacer.waitMs(now);
  }
}

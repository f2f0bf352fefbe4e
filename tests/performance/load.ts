import { randomUUID } from "node:crypto";

import { seededPrng, type Prng } from "@quorate/base";

import { openTarget, type LoadTarget, type TargetAddress } from "./load-target";
import { callOnce, offers, type LoadData, type Operation } from "./load-operations";

/** One run of the load generator. */
export interface LoadOptions {
  readonly target: TargetAddress;
  /** "fill" puts every key once and ignores `seconds`. */
  readonly operation: Operation | "fill";
  /** Concurrent callers. Each makes its next call when the last one was answered. */
  readonly callers: number;
  /** Seconds that are measured, after the warm-up. */
  readonly seconds: number;
  readonly warmUpSeconds: number;
  /** The number of keys. It must exceed that of a range. */
  readonly keyCount: number;
  /** The number of the first key. Default: 0. */
  readonly keyFrom?: number;
  readonly valueBytes: number;
  readonly seed: number;
}

export interface LoadResult {
  /** All calls that succeeded, also those of the warm-up. */
  readonly calls: number;
  readonly callsPerSecond: number;
  readonly failures: number;
  readonly firstFailure?: string;
  /** Cores used by the load generator. Near 1, it limits the result. */
  readonly generatorCores: number;
  /** In milliseconds. */
  readonly latency: { readonly p50: number; readonly p99: number; readonly max: number };
}

/** More seconds than any run takes. */
const LEASE_SECONDS = 600;

/**
 * Loads the target and measures it from the caller's side.
 *
 * @throws The first failure, if no call succeeded.
 */
export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  await using target = await openTarget(options.target);
  const load = new Load(options, target);
  return options.operation === "fill" ? await load.fill() : await load.measure(options.operation);
}

class Load {
  readonly #options: LoadOptions;
  readonly #target: LoadTarget;
  readonly #keys: readonly Buffer[];
  readonly #values: readonly Buffer[];
  readonly #latencies: number[] = [];
  readonly #startedAt = performance.now();
  readonly #cpuAtStart = process.cpuUsage();
  #calls = 0;
  #failures = 0;
  #firstFailure: unknown;

  constructor(options: LoadOptions, target: LoadTarget) {
    this.#options = options;
    this.#target = target;
    const prng = seededPrng(options.seed);
    this.#keys = Array.from({ length: options.keyCount }, (_, at) =>
      Buffer.from(`bench/${`${(options.keyFrom ?? 0) + at}`.padStart(8, "0")}`),
    );
    this.#values = Array.from({ length: 64 }, () => randomBytes(prng, options.valueBytes));
  }

  async fill(): Promise<LoadResult> {
    let next = 0;
    const from = performance.now();
    await this.#together(async () => {
      while (next < this.#keys.length) {
        const at = (next += 1) - 1;
        await this.#target.put(this.#keys[at] as Buffer, this.#values[at % this.#values.length] as Buffer);
        this.#calls += 1;
      }
    });
    return this.#result(this.#keys.length, (performance.now() - from) / 1000);
  }

  async measure(operation: Operation): Promise<LoadResult> {
    const { warmUpSeconds, seconds } = this.#options;
    if (!offers(this.#target, operation)) throw new Error(`The target has no ${operation}`);
    const leases = await this.#leases(operation);
    const from = performance.now() + warmUpSeconds * 1000;
    const until = from + seconds * 1000;
    await this.#together(async (caller) => {
      const prng = seededPrng(this.#options.seed * 10_007 + caller);
      const data = {
        keys: this.#keys,
        value: (random: number) => this.#values[random % this.#values.length] as Buffer,
        lease: leases[caller],
        own: { key: Buffer.from(`own/${randomUUID()}`), revision: 0 },
      };
      for (let calledAt = performance.now(); calledAt < until;) {
        const succeeded = await this.#call(operation, data, prng.next());
        const respondedAt = performance.now();
        if (succeeded && respondedAt >= from && respondedAt < until)
          this.#latencies.push(respondedAt - calledAt);
        calledAt = respondedAt;
      }
    });
    if (this.#latencies.length === 0 && this.#failures > 0) throw this.#firstFailure;
    return this.#result(this.#latencies.length, seconds);
  }

  async #call(operation: Operation, data: LoadData, random: number): Promise<boolean> {
    try {
      await callOnce(this.#target, operation, data, random);
      this.#calls += 1;
      return true;
    } catch (error) {
      this.#failures += 1;
      this.#firstFailure ??= error;
      return false;
    }
  }

  /** One lease for each caller, if the operation needs them. */
  async #leases(operation: Operation): Promise<readonly bigint[]> {
    const leases: bigint[] = [];
    if (operation !== "lease-keepalive") return leases;
    await this.#together(async (caller) => {
      leases[caller] = (await this.#target.grantLease?.(LEASE_SECONDS)) ?? 0n;
    });
    return leases;
  }

  #together(work: (caller: number) => Promise<void>): Promise<unknown> {
    return Promise.all(Array.from({ length: this.#options.callers }, (_, caller) => work(caller)));
  }

  #result(calls: number, seconds: number): LoadResult {
    const { user, system } = process.cpuUsage(this.#cpuAtStart);
    const elapsedMs = performance.now() - this.#startedAt;
    const sorted = Float64Array.from(this.#latencies).sort();
    return {
      calls: this.#calls,
      callsPerSecond: calls / seconds,
      failures: this.#failures,
      ...(this.#failures > 0 && { firstFailure: String(this.#firstFailure) }),
      generatorCores: (user + system) / 1000 / elapsedMs,
      latency: { p50: percentile(sorted, 0.5), p99: percentile(sorted, 0.99), max: sorted.at(-1) ?? 0 },
    };
  }
}

function randomBytes(prng: Prng, count: number): Buffer {
  const words = Uint32Array.from({ length: Math.ceil(count / 4) }, () => prng.next());
  return Buffer.from(words.buffer, 0, count);
}

/**
 * Returns a quantile: the smallest value that at least `share` (0 to 1) of the values don't exceed. 0 without
 * values.
 */
export function percentile(sorted: Float64Array, share: number): number {
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? 0;
}

import { etcdserverpb } from "@quorate/protocol";
import { eventually } from "../harness/eventually";
import { GrpcConnection } from "./grpc-connection";
import { percentile } from "./load";
import { openTarget, type LoadTarget } from "./load-target";
import { countFields } from "./message-fields";

const { WatchRequest } = etcdserverpb;
/** WatchResponse.created */
const CREATED = [3];
/** WatchResponse.events */
const EVENTS = [11];

/** One run of watchers over gRPC. */
export interface WatchLoadOptions {
  /** `host:port` */
  readonly address: string;
  readonly certificates?: string | undefined;
  readonly watchers: number;
  /** Whether all watchers share a key or have one each. */
  readonly keys: "one" | "own";
  readonly puts: number;
  /** Concurrent puts. */
  readonly callers: number;
  /** If set, puts start one at a time at this rate, and the delay of their events is measured. */
  readonly putsPerSecond?: number;
  readonly valueBytes: number;
}

export interface WatchLoadResult {
  readonly createdPerSecond: number;
  /** Counted from the first put until the last watcher has the last event. */
  readonly eventsPerSecond: number;
  /** Milliseconds from a put until the first watcher has its event. Only measured at a fixed rate. */
  readonly latency: { readonly p50: number; readonly p99: number } | undefined;
  /** Cores used by this process. Near 1, it limits the result. */
  readonly generatorCores: number;
}

/**
 * Watchers of one stream. etcd's clients share a stream within a process, and a hundred is a common number.
 */
const WATCHERS_PER_STREAM = 100;
const STREAMS_PER_CONNECTION = 20;
const WITHIN_MS = 120_000;

/** Creates watchers, puts keys and counts events. The run fails if a watcher misses one. */
export async function runWatchLoad(options: WatchLoadOptions): Promise<WatchLoadResult> {
  const startedAt = performance.now();
  const cpuAtStart = process.cpuUsage();
  await using target = await openTarget({
    door: "grpc",
    address: options.address,
    certificates: options.certificates,
  });
  const load = new WatchLoad(options, target);
  try {
    const createdPerSecond = await load.create();
    const { eventsPerSecond, latency } = await load.deliver();
    const { user, system } = process.cpuUsage(cpuAtStart);
    const generatorCores = (user + system) / 1000 / (performance.now() - startedAt);
    return { createdPerSecond, eventsPerSecond, latency, generatorCores };
  } finally {
    load.close();
  }
}

class WatchLoad {
  readonly #options: WatchLoadOptions;
  readonly #target: LoadTarget;
  readonly #connections: GrpcConnection[] = [];
  readonly #prefix = `watched/${process.pid}/`;
  readonly #latencies: number[] = [];
  #created = 0;
  #events = 0;
  #putAt = 0;

  constructor(options: WatchLoadOptions, target: LoadTarget) {
    this.#options = options;
    this.#target = target;
  }

  /** @returns Watchers created per second. */
  async create(): Promise<number> {
    const { address, certificates, watchers } = this.#options;
    const streams = Math.ceil(watchers / WATCHERS_PER_STREAM);
    const from = performance.now();
    const senders = Array.from({ length: streams }, (_, at) => {
      if (at % STREAMS_PER_CONNECTION === 0)
        this.#connections.push(new GrpcConnection(address, { certificates }));
      return this.#connections.at(-1)!.stream("/etcdserverpb.Watch/Watch", (message) => {
        const events = countFields(message, EVENTS);
        if (events > 0) this.#arrived(events);
        else this.#created += countFields(message, CREATED);
      });
    });
    for (let watcher = 0; watcher < watchers; watcher += 1) {
      const createRequest = { key: this.#key(watcher) };
      senders[watcher % streams]!(WatchRequest.encode({ createRequest }).finish());
    }
    await eventually("all watchers to be created", { withinMs: WITHIN_MS, everyMs: 1 }, () => {
      return this.#created >= watchers;
    });
    return watchers / ((performance.now() - from) / 1000);
  }

  async deliver(): Promise<Pick<WatchLoadResult, "eventsPerSecond" | "latency">> {
    const { watchers, keys, puts, putsPerSecond } = this.#options;
    const expected = keys === "one" ? puts * watchers : puts;
    const from = performance.now();
    await (putsPerSecond === undefined ? this.#putAll() : this.#putAtRate(putsPerSecond));
    await eventually("all events to come", { withinMs: WITHIN_MS, everyMs: 1 }, () => {
      return this.#events >= expected;
    });
    const seconds = (performance.now() - from) / 1000;
    if (this.#events > expected) throw new Error(`${this.#events} events came instead of ${expected}`);
    const sorted = Float64Array.from(this.#latencies).sort();
    return {
      eventsPerSecond: expected / seconds,
      latency:
        sorted.length === 0 ? undefined : { p50: percentile(sorted, 0.5), p99: percentile(sorted, 0.99) },
    };
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  async #putAll(): Promise<void> {
    let next = 0;
    const caller = async (): Promise<void> => {
      while (next < this.#options.puts) await this.#put((next += 1) - 1);
    };
    await Promise.all(Array.from({ length: this.#options.callers }, caller));
  }

  /** One after the other, so that an event can only be that of the put under way. */
  async #putAtRate(putsPerSecond: number): Promise<void> {
    const from = performance.now();
    for (let at = 0; at < this.#options.puts; at += 1) {
      const due = from + (at * 1000) / putsPerSecond;
      await eventually("the next put to be due", { withinMs: WITHIN_MS, everyMs: 1 }, () => {
        return performance.now() >= due;
      });
      const before = this.#latencies.length;
      this.#putAt = performance.now();
      await this.#put(at);
      await eventually("the event to come", { withinMs: WITHIN_MS, everyMs: 1 }, () => {
        return this.#latencies.length > before;
      });
    }
  }

  #put(at: number): Promise<unknown> {
    return this.#target.put(this.#key(at), Buffer.alloc(this.#options.valueBytes));
  }

  #arrived(events: number): void {
    this.#events += events;
    if (this.#putAt === 0) return;
    this.#latencies.push(performance.now() - this.#putAt);
    this.#putAt = 0;
  }

  #key(at: number): Buffer {
    const { keys, watchers } = this.#options;
    return Buffer.from(`${this.#prefix}${keys === "one" ? 0 : at % watchers}`);
  }
}

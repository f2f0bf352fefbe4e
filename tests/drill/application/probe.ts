import { prefix, type QuorateClient } from "@quorate/client";

import { KEYS } from "./keys";
import { slowdown } from "./pace";
import { Deliveries, type Progress } from "./progress";

/**
 * The interval between a probe's calls. A wait that ends with a failed call is overestimated by up to this
 * much.
 */
const CALL_EVERY_MS = 250;

/**
 * All probes call at the same moment, so that the cluster can batch their calls. A whole cluster shares the
 * CPU with them.
 */
const steps = new Set<() => void>();
let timer: NodeJS.Timeout | undefined;

export interface ProbeCalls {
  readonly put: (key: string, value: string) => Promise<unknown>;
  /**
   * `get` and `list` are both linearizable. A gateway sends the read of a key to the leader, and that of a
   * prefix to its home member.
   */
  readonly get: (key: string) => Promise<unknown>;
  readonly list: (keyPrefix: string) => Promise<unknown>;
}

/**
 * Begins a write and a read at a steady pace, whether or not the earlier ones have ended, as the requests of
 * a service's users do. It writes rising numbers to one key, and its owner reports those that a watcher sees.
 */
export class Probe implements Disposable {
  readonly key: string;
  readonly watched: Deliveries;
  readonly #step: () => void;

  constructor(name: string, { put, get, list }: ProbeCalls, progress: Progress) {
    const key = KEYS.probes + name;
    this.key = key;
    const writes = progress.add(`writes of ${name}`);
    const reads = progress.add(`reads of ${name}`);
    this.watched = new Deliveries(progress.add(`watch of ${name}`));
    let count = 0;
    this.#step = () => {
      count += 1;
      const step = count;
      void Promise.allSettled([
        writes.attempt(() => put(key, `${step}`)).then(() => this.watched.expect(step)),
        reads.attempt(() => (step % 2 === 0 ? get(key) : list(key))),
      ]);
    };
    steps.add(this.#step);
    timer ??= setInterval(() => steps.forEach((step) => step()), CALL_EVERY_MS * slowdown.probes).unref();
  }

  [Symbol.dispose](): void {
    steps.delete(this.#step);
  }
}

/**
 * Probes a client of the library, with its default timeouts. The watcher is an informer, which ends with the
 * client.
 */
export function probeLibrary(name: string, client: QuorateClient, progress: Progress): Probe {
  const calls: ProbeCalls = {
    put: (key, value) => client.put(key, value),
    get: (key) => client.get(key),
    list: (keyPrefix) => client.range(prefix(keyPrefix)),
  };
  const probe = new Probe(name, calls, progress);
  const listen = async (): Promise<void> => {
    for await (const event of client.informer(prefix(probe.key), { decode: ({ text }) => text }).events())
      if (event.type === "added" || event.type === "updated")
        probe.watched.arriveUpTo(Number(event.new.value));
  };
  listen().catch((error: unknown) => probe.watched.part.fail(error));
  return probe;
}

import { setTimeout as pause } from "node:timers/promises";

import { randomPick, type Prng } from "@quorate/base";

import { isOk, type Operation, type StoreRequest, type Version } from "../checkers/history";
import type { HistoryRecorder } from "../checkers/history-recorder";
import { eventually } from "../../harness/eventually";
import { randomRequest, recordReads, type Mix } from "./random-request";
import type { StoreClient } from "./store-client";

export interface LoadOptions {
  /** "register": one key at a time. "txn": several keys. "list-append": transactions on lists. */
  readonly mix: Mix;
  /** The prefix of all keys. No other load of the store may use it. */
  readonly prefix: string;
  readonly keys: number;
  readonly clients: number;
  /** The number of the first client. All clients of a history need different numbers. */
  readonly firstClient: number;
  /** Milliseconds between two calls of a client. Default: none. */
  readonly everyMs?: number;
}

/** Pause after a failed call. A dead gateway would otherwise refuse thousands of calls a second. */
const PAUSE_AFTER_FAILURE_MS = 20;

/**
 * Recorded clients that call a store, one call at a time each, until they are stopped. Each written value is
 * unique. After a failure a client reads first, so that its next writes fit the store.
 */
export class RecordedLoad {
  readonly #keys: readonly string[];
  readonly #operations: Operation[] = [];
  readonly #clients: readonly Promise<void>[];
  #stopped = false;

  private constructor(
    private readonly options: LoadOptions,
    private readonly dependencies: {
      readonly recorder: HistoryRecorder;
      readonly prng: Prng;
      /** Clients use these stores in turn. */
      readonly stores: readonly StoreClient[];
    },
  ) {
    this.#keys = Array.from({ length: options.keys }, (_, index) => `${options.prefix}${index}`);
    const { clients, firstClient } = options;
    this.#clients = Array.from({ length: clients }, (_, index) =>
      this.#run(firstClient + index, this.#storeForClient(index)),
    );
  }

  /** @throws {NotInTimeError} The store does not answer, or is not empty. */
  static async start(
    options: LoadOptions,
    dependencies: {
      readonly recorder: HistoryRecorder;
      readonly prng: Prng;
      readonly stores: readonly StoreClient[];
    },
  ): Promise<RecordedLoad> {
    const { prefix, firstClient } = options;
    await eventually(`an empty store under ${prefix}`, { withinMs: 20_000 }, async () => {
      const recordOutcome = dependencies.recorder.call(firstClient, {
        kind: "range",
        ...everythingUnder(prefix),
      });
      const operation = recordOutcome(
        await dependencies.stores[0]!.call({ kind: "range", ...everythingUnder(prefix) }),
      );
      return (
        isOk(operation) &&
        operation.outcome.result.kind === "range" &&
        operation.outcome.result.kvs.length === 0
      );
    });
    return new RecordedLoad(options, dependencies);
  }

  get operations(): readonly Operation[] {
    return this.#operations;
  }

  get successCount(): number {
    return this.#operations.filter(isOk).length;
  }

  /** Waits for `count` more successful calls. */
  async waitForSuccesses(count: number, withinMs: number): Promise<void> {
    const target = this.successCount + count;
    await eventually(`${count} more answers`, { withinMs }, () => this.successCount >= target);
  }

  /** Waits for the calls that have begun, and starts no more. */
  async abandon(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#clients);
  }

  /** Stops the clients, then reads all keys once more. */
  async stop(): Promise<void> {
    await this.abandon();
    await eventually("a last read", { withinMs: 20_000 }, () =>
      this.#call(this.options.firstClient, this.#storeForClient(0), {
        kind: "range",
        ...everythingUnder(this.options.prefix),
      }),
    );
  }

  #storeForClient(client: number): StoreClient {
    const { stores } = this.dependencies;
    return stores[client % stores.length]!;
  }

  async #run(client: number, store: StoreClient): Promise<void> {
    const { prng } = this.dependencies;
    const seen = new Map<string, Version | undefined>();
    for (let count = 0; !this.#stopped; count += 1) {
      const name = `${client}:${count}`;
      const request = randomRequest(prng, this.options.mix, this.#keys, { name, seen });
      const { everyMs = 0 } = this.options;
      if (everyMs > 0) await pause(everyMs);
      if (await this.#call(client, store, request, seen)) continue;
      const read = { kind: "range", key: randomPick(prng, this.#keys) } as const;
      do await pause(Math.max(everyMs, PAUSE_AFTER_FAILURE_MS));
      while (!this.#stopped && !(await this.#call(client, store, read, seen)));
    }
  }

  /** @returns Whether the call succeeded. */
  async #call(
    client: number,
    store: StoreClient,
    request: StoreRequest,
    seen = new Map<string, Version | undefined>(),
  ): Promise<boolean> {
    const recordOutcome = this.dependencies.recorder.call(client, request);
    const operation = recordOutcome(await store.call(request));
    this.#operations.push(operation);
    if (!isOk(operation)) return false;
    recordReads(seen, request, operation.outcome.result);
    return true;
  }
}

/** The range of all keys with this prefix. The keys of a load are ASCII, so "~" ends it. */
function everythingUnder(prefix: string): { readonly key: string; readonly rangeEnd: string } {
  return { key: prefix, rangeEnd: `${prefix}~` };
}

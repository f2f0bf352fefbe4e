import { setTimeout as pause } from "node:timers/promises";

import type { Prng } from "@quorate/base";

import type { Change } from "../checkers/history";
import { CallError, EtcdClient } from "../../harness/etcd-client";
import { NotInTimeError } from "../../harness/eventually";
import { ObjectStore, type StoredObject } from "./kubernetes/object-store";
import { WatchCache } from "./kubernetes/watch-cache";
import { generationOf, write, type AcknowledgedObjectWrite, type ApiServer } from "./kubernetes/writers";

const OBJECTS = 60;
const PAGE = 25;
const RETRY_MS = 100;
const LIST_MS = 500;

interface List {
  readonly revision: number;
  readonly objects: readonly StoredObject[];
}

/**
 * Simulates Kubernetes API servers, one at each gateway. Their writes are guarded by revisions from watch
 * caches, which restart when their stream ends. They also read paginated lists. Calls may fail at any time.
 * At the end all responses are compared with the store's log.
 */
export class ApiServerLoad {
  readonly #names: readonly string[];
  readonly #acknowledged: AcknowledgedObjectWrite[] = [];
  readonly #lists: List[] = [];
  readonly #caches: WatchCache[] = [];
  readonly #clients: EtcdClient[] = [];
  readonly #work: readonly Promise<void>[];
  readonly #violations: string[] = [];
  #stopped = false;

  /**
   * Starts the load.
   *
   * @param options.prefix The prefix of all keys. It ends in a slash.
   * @param options.writers The number of writers in each API server.
   */
  constructor(
    private readonly options: {
      readonly prefix: string;
      readonly addresses: readonly string[];
      readonly writers: number;
      readonly timeoutMs: number;
    },
    private readonly prng: Prng,
  ) {
    this.#names = Array.from({ length: OBJECTS }, (_, index) => `${options.prefix}object-${index}`);
    this.#work = options.addresses.map((address) => this.#serve(address));
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.length;
  }

  /** The number of watch caches that were started, including restarts. */
  get cachesStarted(): number {
    return this.#caches.length;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#work);
    for (const cache of this.#caches) cache.close();
    for (const client of this.#clients) client.close();
  }

  /**
   * Compares all responses with the log of all changes, and returns the contradictions.
   *
   * @returns The contradictions.
   */
  violations(log: readonly Change[]): string[] {
    const ownChanges = log.filter(({ key }) => key.startsWith(this.options.prefix));
    return [
      ...this.#violations,
      ...this.#caches.flatMap((cache) => [...cache.violations, ...cacheViolations(cache, ownChanges)]),
      ...lostUpdates(ownChanges),
      ...this.#acknowledgementViolations(ownChanges),
      ...this.#lists.flatMap((list) => listViolations(list, ownChanges)),
    ];
  }

  async #serve(address: string): Promise<void> {
    const client = new EtcdClient({ address, deadlineMs: this.options.timeoutMs });
    this.#clients.push(client);
    const store = new ObjectStore(client);
    const server: { store: ObjectStore; caches: WatchCache[] } = { store, caches: [] };
    await Promise.all([
      this.#maintainCache(server, address),
      this.#list(store),
      ...Array.from({ length: this.options.writers }, () => this.#write(server)),
    ]);
  }

  async #maintainCache(server: { store: ObjectStore; caches: WatchCache[] }, address: string): Promise<void> {
    const { prefix } = this.options;
    while (!this.#stopped) {
      const [cache] = server.caches;
      if (cache === undefined || cache.ended !== undefined) {
        cache?.close();
        await this.#attempt(async () => {
          const fresh = await WatchCache.start({ prefix, pageLimit: PAGE, address }, server.store);
          this.#caches.push(fresh);
          server.caches = [fresh];
        });
      }
      await pause(RETRY_MS);
    }
  }

  async #write(server: ApiServer): Promise<void> {
    while (!this.#stopped) {
      if (server.caches.length > 0)
        await this.#attempt(async () => {
          this.#acknowledged.push(
            ...(await write(server, { writes: 1, prng: this.prng, names: [this.#names] })),
          );
        });
      await pause(RETRY_MS / 4);
    }
  }

  async #list(store: ObjectStore): Promise<void> {
    while (!this.#stopped) {
      await this.#attempt(async () => {
        this.#lists.push(await store.list(this.options.prefix, PAGE));
      });
      await pause(LIST_MS);
    }
  }

  /**
   * Runs `work`. A failed call is expected. Any other error means an inconsistent response, and is recorded
   * as a violation.
   */
  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (error instanceof CallError || error instanceof NotInTimeError) await pause(RETRY_MS);
      else this.#violations.push(String(error));
    }
  }

  #acknowledgementViolations(log: readonly Change[]): string[] {
    const changes = new Map(log.map((change) => [change.revision, change]));
    return this.#acknowledged.flatMap(({ revision, key, value }) => {
      const logged = changes.get(revision);
      if (logged?.key === key && logged.value === value) return [];
      return [`${key} was acknowledged at ${revision}, where the log has ${JSON.stringify(logged)}`];
    });
  }
}

function cacheViolations(cache: WatchCache, log: readonly Change[]): string[] {
  const expected = log.filter(({ revision }) => revision > cache.listRevision);
  return cache.changes.flatMap(({ revision, key, object }, index) => {
    const change = expected[index];
    if (change?.revision === revision && change.key === key && change.value === object?.value) return [];
    return [`a cache was told of ${key} at ${revision}, and the log goes on with ${JSON.stringify(change)}`];
  });
}

/** Updates that are not based on the version before them. */
function lostUpdates(log: readonly Change[]): string[] {
  const generations = new Map<string, number>();
  return log.flatMap(({ key, value, revision }) => {
    const expected = (generations.get(key) ?? 0) + 1;
    if (value === undefined) {
      generations.delete(key);
      return [];
    }
    const generation = generationOf(value);
    generations.set(key, generation);
    return generation === expected ? [] : [`${key} at ${revision}: ${generation} instead of ${expected}`];
  });
}

function listViolations({ revision, objects }: List, log: readonly Change[]): string[] {
  const expected = new Map<string, string>();
  for (const change of log) {
    if (change.revision > revision) break;
    if (change.value === undefined) expected.delete(change.key);
    else expected.set(change.key, change.value);
  }
  const wrong = objects.filter(({ key, value }) => expected.get(key) !== value).map(({ key }) => key);
  if (wrong.length === 0 && objects.length === expected.size) return [];
  return [`a list at ${revision} has ${objects.length} of ${expected.size}, wrong are ${wrong.join(", ")}`];
}

import { etcdserverpb, mvccpb } from "@quorate/protocol";
import { EtcdWatch } from "../../../harness/etcd-watch";
import { eventually } from "../../../harness/eventually";
import { toStoredObject, prefixEnd, type ObjectStore, type StoredObject } from "./object-store";

/** A change from a watch. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  /** `undefined`: the key was deleted. */
  readonly object: StoredObject | undefined;
}

export interface WatchCacheOptions {
  /** The prefix of the resource's keys. It ends in a slash. */
  readonly prefix: string;
  /** The page size of the first list. */
  readonly pageLimit: number;
  /** host:port of the watched gateway. */
  readonly address: string;
}

/**
 * The watch cache of an API server for one kind of resource. It lists the objects, watches from the next
 * revision, and trusts progress notifications. `violations` has everything that would make the cache stale or
 * an informer fail.
 */
export class WatchCache {
  readonly violations: string[] = [];
  /** All changes since the list, in the order of arrival. */
  readonly changes: Change[] = [];
  readonly #objects = new Map<string, StoredObject>();
  readonly #watch: EtcdWatch;
  readonly #initial: ReadonlyMap<string, StoredObject>;
  readonly listRevision: number;
  #progressRevision: number;
  #lastEventRevision: number;

  static async start(options: WatchCacheOptions, store: ObjectStore): Promise<WatchCache> {
    const list = await store.list(options.prefix, options.pageLimit);
    const cache = new WatchCache(options, list.objects, list.revision);
    await cache.#watch.untilCreated();
    return cache;
  }

  private constructor(options: WatchCacheOptions, objects: readonly StoredObject[], revision: number) {
    for (const object of objects) this.#objects.set(object.key, object);
    this.#initial = new Map(this.#objects);
    this.listRevision = this.#progressRevision = this.#lastEventRevision = revision;
    this.#watch = new EtcdWatch(options.address, { hasleader: "true" }, (response) =>
      this.#handleResponse(response),
    );
    this.#watch.create({
      key: Buffer.from(options.prefix),
      rangeEnd: Buffer.from(prefixEnd(options.prefix)),
      startRevision: revision + 1,
      prevKv: true,
      progressNotify: true,
    });
  }

  get objects(): ReadonlyMap<string, StoredObject> {
    return this.#objects;
  }

  get ended() {
    return this.#watch.ended;
  }

  /** The objects at `revision`. The cache must have passed this revision. */
  at(revision: number): ReadonlyMap<string, StoredObject> {
    const objects = new Map(this.#initial);
    for (const { revision: changeRevision, key, object } of this.changes) {
      if (changeRevision > revision) break;
      if (object === undefined) objects.delete(key);
      else objects.set(key, object);
    }
    return objects;
  }

  /**
   * A consistent read from the cache. It asks for progress every 100 ms until the cache covers `revision`.
   */
  async consistentAt(revision: number, withinMs: number): Promise<ReadonlyMap<string, StoredObject>> {
    await eventually(`the cache to reach revision ${revision}`, { withinMs, everyMs: 100 }, () => {
      if (this.#progressRevision >= revision) return true;
      this.#watch.send({ progressRequest: {} });
      return false;
    });
    return this.#objects;
  }

  close(): void {
    this.#watch.close();
  }

  #handleResponse(response: etcdserverpb.WatchResponse): void {
    if (response.canceled) this.violations.push(`cancelled: ${response.cancelReason}`);
    if (response.created || response.canceled) return;
    const revision = Number(response.header?.revision);
    if (response.events.length === 0) {
      if (revision < this.#progressRevision) this.violations.push(`progress went back to ${revision}`);
      this.#progressRevision = Math.max(this.#progressRevision, revision);
      return;
    }
    for (const event of response.events) this.#apply(event);
    if (revision < this.#lastEventRevision)
      this.violations.push(`a response of ${revision} holds later events`);
    this.#progressRevision = Math.max(this.#progressRevision, this.#lastEventRevision);
  }

  #apply(event: mvccpb.Event.$Properties): void {
    const { kv, prevKv } = event;
    const object = toStoredObject(kv ?? {});
    const { key, version: revision } = object;
    const isPut = event.type !== mvccpb.Event.EventType.DELETE;
    const isCreate = isPut && Number(kv?.createRevision) === revision;
    const before = this.#objects.get(key);
    if (revision < this.#lastEventRevision)
      this.violations.push(`${key}: ${revision} behind ${this.#lastEventRevision}`);
    if (revision <= this.#progressRevision)
      this.violations.push(`${key}: ${revision} behind progress ${this.#progressRevision}`);
    if (isCreate && before !== undefined)
      this.violations.push(`${key}: created at ${revision}, and was there`);
    if (!isCreate && prevKv == null) this.violations.push(`${key}: etcd event received with PrevKv=nil`);
    if (!isCreate && before?.version !== Number(prevKv?.modRevision ?? 0))
      this.violations.push(`${key}: the previous version at ${revision} is another one`);
    this.#lastEventRevision = revision;
    if (isPut) this.#objects.set(key, object);
    else this.#objects.delete(key);
    this.changes.push({ revision, key, object: isPut ? object : undefined });
  }
}

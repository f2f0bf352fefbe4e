import { randomInteger, type Prng } from "@quorate/base";

import type { ObjectStore, StoredObject } from "./object-store";
import type { WatchCache } from "./watch-cache";

/** An API server: its connection to the store, and a watch cache for each kind of resource. */
export interface ApiServer {
  readonly store: ObjectStore;
  readonly caches: readonly WatchCache[];
}

/** An acknowledged write. */
export interface AcknowledgedObjectWrite {
  readonly revision: number;
  readonly key: string;
  /** `undefined`: the object was deleted. */
  readonly value: string | undefined;
}

/** The number of writes since the object's creation. A lost update makes it wrong. */
export function generationOf(value: string): number {
  return (JSON.parse(value) as { readonly generation: number }).generation;
}

export function manifest(key: string, generation: number): string {
  return JSON.stringify({ kind: "Object", key, generation, padding: "x".repeat(400) });
}

/**
 * Writers like controllers: they create, update and delete objects according to a watch cache. The cache may
 * be stale, so many guards fail, and the writer continues with the object from the failure branch.
 */
export async function write(
  { store, caches }: ApiServer,
  options: { readonly writes: number; readonly prng: Prng; readonly names: readonly (readonly string[])[] },
): Promise<readonly AcknowledgedObjectWrite[]> {
  const { prng, names } = options;
  const acknowledged: AcknowledgedObjectWrite[] = [];
  while (acknowledged.length < options.writes) {
    const kind = randomInteger(prng, 0, caches.length - 1);
    const keysOfKind = names[kind] ?? [];
    const key = keysOfKind[randomInteger(prng, 0, keysOfKind.length - 1)] ?? "";
    const cached = caches[kind]?.objects.get(key);
    let result: AcknowledgedObjectWrite | undefined;
    if (cached === undefined) result = await create(store, key);
    else if (randomInteger(prng, 0, 9) < 2) result = await remove(store, cached);
    else result = await update(store, cached);
    if (result !== undefined) acknowledged.push(result);
  }
  return acknowledged;
}

async function create(store: ObjectStore, key: string): Promise<AcknowledgedObjectWrite | undefined> {
  const value = manifest(key, 1);
  const revision = await store.create(key, value);
  return revision === undefined ? undefined : { revision, key, value };
}

/** Works like GuaranteedUpdate: tries the cached object first, then the one from the store. */
async function update(
  store: ObjectStore,
  cached: StoredObject,
): Promise<AcknowledgedObjectWrite | undefined> {
  for (let object: StoredObject | undefined = cached; object !== undefined;) {
    const value = manifest(object.key, generationOf(object.value) + 1);
    const outcome = await store.update(object.key, value, object.version);
    if (outcome.done) return { revision: outcome.revision, key: object.key, value };
    object = outcome.current;
  }
  return undefined;
}

async function remove(
  store: ObjectStore,
  cached: StoredObject,
): Promise<AcknowledgedObjectWrite | undefined> {
  for (let object: StoredObject | undefined = cached; object !== undefined;) {
    const outcome = await store.delete(object.key, object.version);
    if (outcome.done) return { revision: outcome.revision, key: object.key, value: undefined };
    object = outcome.current;
  }
  return undefined;
}

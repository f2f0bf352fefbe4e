import type { BackupRepository } from "./backup-repository";
import { REQUESTS_AT_ONCE } from "./in-parallel";
import type { BackupRecord } from "./manifest";

/** Stored bytes that wait in memory. Reading a larger backup takes much longer than its request, so it isn't fetched ahead. */
const BYTES_MAX = 8 * 1024 * 1024;

/**
 * Reads the backups of a chain one after the other, and fetches the next small ones meanwhile. Otherwise a restore would wait for the store
 * once for each of hundreds of backups.
 */
export class Prefetcher implements Pick<BackupRepository, "read"> {
  readonly #places: ReadonlyMap<string, number>;
  readonly #fetched = new Map<BackupRecord, Promise<readonly Uint8Array[]>>();

  constructor(
    private readonly repository: BackupRepository,
    private readonly chain: readonly BackupRecord[],
  ) {
    this.#places = new Map(chain.map(({ id }, at) => [id, at]));
  }

  /** See {@link BackupRepository.read}. The backup need not be in the chain. */
  async *read(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    const place = this.#places.get(backup.id);
    const fetched = place === undefined ? undefined : this.#fetched.get(this.chain[place]!);
    if (place !== undefined) this.#fetchAfter(place);
    yield* this.repository.read(backup, undefined, fetched);
  }

  #fetchAfter(place: number): void {
    const wanted: BackupRecord[] = [];
    let bytes = 0;
    for (const backup of this.chain.slice(place + 1, place + 1 + REQUESTS_AT_ONCE)) {
      bytes += backup.data.bytes;
      if (bytes > BYTES_MAX) break;
      wanted.push(backup);
    }
    for (const backup of this.#fetched.keys()) if (!wanted.includes(backup)) this.#fetched.delete(backup);
    for (const backup of wanted) {
      if (this.#fetched.has(backup)) continue;
      const fetched = this.repository.fetch(backup);
      fetched.catch(() => undefined); // whoever reads that backup gets the error
      this.#fetched.set(backup, fetched);
    }
  }
}

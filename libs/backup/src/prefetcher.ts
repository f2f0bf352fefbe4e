import type { BackupRepository } from "./backup-repository";
import { CONCURRENT_REQUESTS_MAX } from "./in-parallel";
import type { BackupRecord } from "./manifest";

/**
 * The maximum of prefetched bytes in memory. Reading a larger backup takes much longer than its request's
 * latency, so it isn't prefetched.
 */
const BYTES_MAX = 8 * 1024 * 1024;

/**
 * Reads the backups of a chain one after the other, and fetches the next small ones meanwhile. Otherwise a
 * restore would wait for the store once for each of hundreds of backups.
 */
export class Prefetcher implements Pick<BackupRepository, "read"> {
  readonly #positionsById: ReadonlyMap<string, number>;
  readonly #fetched = new Map<BackupRecord, Promise<readonly Uint8Array[]>>();

  constructor(
    private readonly repository: BackupRepository,
    private readonly chain: readonly BackupRecord[],
  ) {
    this.#positionsById = new Map(chain.map(({ id }, position) => [id, position]));
  }

  /** See {@link BackupRepository.read}. The backup need not be in the chain. */
  async *read(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    const position = this.#positionsById.get(backup.id);
    const fetched = position === undefined ? undefined : this.#fetched.get(this.chain[position]!);
    if (position !== undefined) this.#fetchAfter(position);
    yield* this.repository.read(backup, undefined, fetched);
  }

  #fetchAfter(position: number): void {
    const upcoming: BackupRecord[] = [];
    let bytes = 0;
    for (const backup of this.chain.slice(position + 1, position + 1 + CONCURRENT_REQUESTS_MAX)) {
      bytes += backup.data.bytes;
      if (bytes > BYTES_MAX) break;
      upcoming.push(backup);
    }
    for (const backup of this.#fetched.keys()) if (!upcoming.includes(backup)) this.#fetched.delete(backup);
    for (const backup of upcoming) {
      if (this.#fetched.has(backup)) continue;
      const fetched = this.repository.fetch(backup);
      fetched.catch(() => undefined); // whoever reads that backup gets the error
      this.#fetched.set(backup, fetched);
    }
  }
}

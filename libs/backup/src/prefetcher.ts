import type { BackupRepository } from "./backup-repository";
import { CONCURRENT_REQUESTS_MAX } from "./in-parallel";
import type { BackupRecord } from "./manifest";

/**
 * The maximum number of prefetched bytes in memory. A larger backup isn't prefetched, because its transfer
 * takes much longer than the request latency that prefetching would save.
 */
const PREFETCH_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Reads the backups of a chain one after the other, and fetches the next small ones meanwhile. Otherwise a
 * restore would wait for the store once for each of hundreds of backups.
 */
export class Prefetcher implements Pick<BackupRepository, "read"> {
  /** The position of each backup in the chain, by backup id. */
  readonly #positionsById: ReadonlyMap<string, number>;
  readonly #prefetchedData = new Map<BackupRecord, Promise<readonly Uint8Array[]>>();

  constructor(
    private readonly repository: BackupRepository,
    private readonly chain: readonly BackupRecord[],
  ) {
    this.#positionsById = new Map(chain.map(({ id }, position) => [id, position]));
  }

  /** See {@link BackupRepository.read}. The backup need not be in the chain. */
  async *read(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    const position = this.#positionsById.get(backup.id);
    const prefetchedData =
      position === undefined ? undefined : this.#prefetchedData.get(this.chain[position]!);
    if (position !== undefined) this.#prefetchBackupsAfter(position);
    yield* this.repository.read(backup, undefined, prefetchedData);
  }

  #prefetchBackupsAfter(position: number): void {
    const upcomingBackups: BackupRecord[] = [];
    let upcomingBytes = 0;
    for (const backup of this.chain.slice(position + 1, position + 1 + CONCURRENT_REQUESTS_MAX)) {
      upcomingBytes += backup.data.bytes;
      if (upcomingBytes > PREFETCH_BYTES_MAX) break;
      upcomingBackups.push(backup);
    }
    for (const backup of this.#prefetchedData.keys())
      if (!upcomingBackups.includes(backup)) this.#prefetchedData.delete(backup);
    for (const backup of upcomingBackups) {
      if (this.#prefetchedData.has(backup)) continue;
      const dataPromise = this.repository.fetch(backup);
      dataPromise.catch(() => undefined); // whoever reads that backup gets the error
      this.#prefetchedData.set(backup, dataPromise);
    }
  }
}

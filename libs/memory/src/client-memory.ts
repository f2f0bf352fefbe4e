import { formatMebibytes } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/** The names of a client and of its connection, to which memory is charged. */
type MemoryOwner = readonly [string, string];

/**
 * A part of the memory limit is reserved for small clients, so that a client with very many watchers can't
 * lock them out. `fraction` is the size of that part. A connection is small if it uses at most
 * `ownFractionMax` of the limit.
 */
const SMALL_CLIENT_RESERVE = { fraction: 1 / 8, ownFractionMax: 1 / 64 };

export interface ClientMemoryOptions {
  /**
   * The soft limit, which is derived from `--memory-limit`. Exceeding the soft limit only causes a warning,
   * because the process survives that.
   */
  readonly advisedBytes: number;
  /** The hard limit, which follows from the memory of the container or machine. */
  readonly bytesMax: number;
}

/** Counts the memory of the watchers and streams that clients keep open in one process. */
export class ClientMemory {
  readonly #bytesByOwner = new Map<string, number>();
  #totalBytes = 0;
  /**
   * The memory reserved for watchers that the gateway has accepted, but that the fan-out hasn't counted yet.
   */
  #pendingWatcherBytes = 0;
  #hasWarnedNearlyFull = false;
  /** The client connection that was looked up last, with its key in `#bytesByOwner` as `name`. */
  #cachedOwnerKey: { readonly owner: MemoryOwner; readonly name: string } | undefined;

  constructor(
    private readonly options: ClientMemoryOptions = { advisedBytes: Infinity, bytesMax: Infinity },
    private readonly logger?: Logger,
  ) {}

  get bytes(): number {
    return this.#totalBytes;
  }

  /**
   * Returns an error message for the client if `bytes` more bytes would exceed the limit. Otherwise returns
   * `undefined`.
   */
  findRefusal(owner: MemoryOwner, bytes: number): string | undefined {
    const { bytesMax } = this.options;
    const ownerBytes = (this.#bytesByOwner.get(this.#keyOf(owner)) ?? 0) + bytes;
    const bytesReservedForOthers =
      ownerBytes > SMALL_CLIENT_RESERVE.ownFractionMax * bytesMax
        ? SMALL_CLIENT_RESERVE.fraction * bytesMax + this.#pendingWatcherBytes
        : 0;
    if (this.#totalBytes + bytes <= bytesMax - bytesReservedForOthers) return undefined;
    return `quorate: too many watchers and streams: they may take ${formatMebibytes(bytesMax)} of this server's memory. Close some, or give the server more memory`;
  }

  /**
   * Charges memory to a client's connection.
   *
   * @param bytes The number of bytes, which is negative if memory was freed.
   */
  charge(owner: MemoryOwner, bytes: number): void {
    const ownerKey = this.#keyOf(owner);
    const ownerBytes = (this.#bytesByOwner.get(ownerKey) ?? 0) + bytes;
    if (ownerBytes === 0) this.#bytesByOwner.delete(ownerKey);
    else this.#bytesByOwner.set(ownerKey, ownerBytes);
    this.#totalBytes += bytes;
    this.#warnIfNearlyFull();
  }

  /**
   * Reserves memory for watchers that the gateway has accepted, but that the fan-out process has not yet
   * counted. Without this reservation, a burst of new watchers could use up the memory that is set aside for
   * small clients.
   *
   * @param bytes The number of bytes. Negative to release the reservation, once the watchers are created or
   *   abandoned.
   */
  reservePending(bytes: number): void {
    this.#pendingWatcherBytes += bytes;
  }

  /**
   * Returns the map key for a client's connection. The most recent key is cached, because one connection
   * usually creates many watchers in a row.
   */
  #keyOf(owner: MemoryOwner): string {
    if (this.#cachedOwnerKey?.owner !== owner) this.#cachedOwnerKey = { owner, name: owner.join(" ") };
    return this.#cachedOwnerKey.name;
  }

  #warnIfNearlyFull(): void {
    const { advisedBytes } = this.options;
    if (this.#totalBytes < advisedBytes / 2) this.#hasWarnedNearlyFull = false;
    if (
      this.#hasWarnedNearlyFull ||
      this.#totalBytes <= advisedBytes * (1 - 2 * SMALL_CLIENT_RESERVE.fraction)
    )
      return;
    this.#hasWarnedNearlyFull = true;
    this.logger?.warn(
      `watchers and streams take ${formatMebibytes(this.#totalBytes)} of the ${formatMebibytes(advisedBytes)} that the memory limit has for them`,
      { remedy: "raise the limit, or spread the clients over more servers" },
    );
  }
}

import { formatMebibytes } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/** The names of a client and of its connection, to which memory is charged. */
type Owner = readonly [string, string];

/**
 * The last `fraction` of the memory is reserved for connections that use at most `ownFractionMax` of it, so
 * that a flood can't lock them out.
 */
const RESERVE = { fraction: 1 / 8, ownFractionMax: 1 / 64 };

export interface ClientMemoryOptions {
  /**
   * The soft limit, which follows from `--memory-limit`. More is allowed with a warning, because the process
   * survives it.
   */
  readonly advisedBytes: number;
  /** The hard limit, which follows from the memory of the container or machine. */
  readonly bytesMax: number;
}

/** Counts the memory of the watchers and streams that clients keep open in one process. */
export class ClientMemory {
  readonly #bytesByOwner = new Map<string, number>();
  #bytes = 0;
  #pendingBytes = 0;
  #hasWarned = false;
  #lastOwner: { readonly owner: Owner; readonly name: string } | undefined;

  constructor(
    private readonly options: ClientMemoryOptions = { advisedBytes: Infinity, bytesMax: Infinity },
    private readonly logger?: Logger,
  ) {}

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the error message for the client if it may not use `bytes` more, and otherwise `undefined`. */
  findRefusal(owner: Owner, bytes: number): string | undefined {
    const { bytesMax } = this.options;
    const ownBytes = (this.#bytesByOwner.get(this.#keyOf(owner)) ?? 0) + bytes;
    const reservedBytes =
      ownBytes > RESERVE.ownFractionMax * bytesMax ? RESERVE.fraction * bytesMax + this.#pendingBytes : 0;
    if (this.#bytes + bytes <= bytesMax - reservedBytes) return undefined;
    return `quorate: too many watchers and streams: they may take ${formatMebibytes(bytesMax)} of this server's memory. Close some, or give the server more memory`;
  }

  /**
   * Charges memory to an owner.
   *
   * @param bytes Negative if the memory was freed.
   */
  charge(owner: Owner, bytes: number): void {
    const name = this.#keyOf(owner);
    const ownBytes = (this.#bytesByOwner.get(name) ?? 0) + bytes;
    if (ownBytes === 0) this.#bytesByOwner.delete(name);
    else this.#bytesByOwner.set(name, ownBytes);
    this.#bytes += bytes;
    this.#warnIfNearlyFull();
  }

  /**
   * Reserves memory for watchers that the gateway has admitted and the fan-out has not yet counted. Without
   * it, a burst would take the reserve.
   *
   * @param bytes Negative when the watchers were created, or will not be.
   */
  reservePending(bytes: number): void {
    this.#pendingBytes += bytes;
  }

  /**
   * Returns the map key of an owner. The last one is cached, because the watchers of one owner come in
   * bursts.
   */
  #keyOf(owner: Owner): string {
    if (this.#lastOwner?.owner !== owner) this.#lastOwner = { owner, name: owner.join(" ") };
    return this.#lastOwner.name;
  }

  #warnIfNearlyFull(): void {
    const { advisedBytes } = this.options;
    if (this.#bytes < advisedBytes / 2) this.#hasWarned = false;
    if (this.#hasWarned || this.#bytes <= advisedBytes * (1 - 2 * RESERVE.fraction)) return;
    this.#hasWarned = true;
    this.logger?.warn(
      `watchers and streams take ${formatMebibytes(this.#bytes)} of the ${formatMebibytes(advisedBytes)} that the memory limit has for them`,
      { remedy: "raise the limit, or spread the clients over more servers" },
    );
  }
}

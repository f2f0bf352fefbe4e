import { mebibytes } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/** A client and its connection. */
type Owner = readonly [string, string];

/** The last part of the memory is kept for connections that hold less than `ownPartMax` of it, so that a flood can't lock them out. */
const RESERVE = { part: 1 / 8, ownPartMax: 1 / 64 };

export interface ClientMemoryOptions {
  /** What fits into the memory limit. More is allowed with a warning, because the process survives it. */
  readonly advisedBytes: number;
  /** What fits into the container or machine. */
  readonly bytesMax: number;
}

/** Counts the memory of the watchers and streams that clients keep open in one process. */
export class ClientMemory {
  readonly #bytesByOwner = new Map<string, number>();
  #bytes = 0;
  #expectedBytes = 0;
  #hasWarned = false;
  #last: { readonly owner: Owner; readonly name: string } | undefined;

  constructor(
    private readonly options: ClientMemoryOptions = { advisedBytes: Infinity, bytesMax: Infinity },
    private readonly logger?: Logger,
  ) {}

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the text for the client if it may not take `bytes` more. */
  refusalOf(owner: Owner, bytes: number): string | undefined {
    const { bytesMax } = this.options;
    const ownBytes = (this.#bytesByOwner.get(this.#nameOf(owner)) ?? 0) + bytes;
    const reservedBytes =
      ownBytes > RESERVE.ownPartMax * bytesMax ? RESERVE.part * bytesMax + this.#expectedBytes : 0;
    if (this.#bytes + bytes <= bytesMax - reservedBytes) return undefined;
    return `quorate: too many watchers and streams: they may take ${mebibytes(bytesMax)} of this server's memory. Close some, or give the server more memory`;
  }

  /** @param bytes Negative if they were freed. */
  count(owner: Owner, bytes: number): void {
    const name = this.#nameOf(owner);
    const ownBytes = (this.#bytesByOwner.get(name) ?? 0) + bytes;
    if (ownBytes === 0) this.#bytesByOwner.delete(name);
    else this.#bytesByOwner.set(name, ownBytes);
    this.#bytes += bytes;
    this.#warnIfNearlyFull();
  }

  /**
   * Keeps room for watchers that the gateway has admitted and the fan-out has not yet counted. Without it, a burst would take the reserve.
   *
   * @param bytes Negative when the watchers were created, or will not be.
   */
  expect(bytes: number): void {
    this.#expectedBytes += bytes;
  }

  /** The watchers of one owner come in bursts. */
  #nameOf(owner: Owner): string {
    if (this.#last?.owner !== owner) this.#last = { owner, name: owner.join(" ") };
    return this.#last.name;
  }

  #warnIfNearlyFull(): void {
    const { advisedBytes } = this.options;
    if (this.#bytes < advisedBytes / 2) this.#hasWarned = false;
    if (this.#hasWarned || this.#bytes <= advisedBytes * (1 - 2 * RESERVE.part)) return;
    this.#hasWarned = true;
    this.logger?.warn(
      `watchers and streams take ${mebibytes(this.#bytes)} of the ${mebibytes(advisedBytes)} that the memory limit has for them`,
      { remedy: "raise the limit, or spread the clients over more servers" },
    );
  }
}

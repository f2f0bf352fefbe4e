import { messageOf } from "@quorate/base";
import { type GrpcAddress, GrpcConnection } from "@quorate/grpc";
import { CommandError } from "../terminal/command-error";
import type { EndpointSettings } from "./endpoint-settings";

/** Keeps a connection to one of the client addresses, and opens one to another address when it is lost. */
export class EndpointPool implements Disposable {
  #current: Promise<GrpcConnection> | undefined;
  /**
   * All connections that may still be open. One that was abandoned stays open for its running calls and
   * watches.
   */
  readonly #opened = new Set<GrpcConnection>();
  #isClosed = false;

  constructor(private readonly settings: EndpointSettings) {}

  get addresses(): readonly GrpcAddress[] {
    return this.settings.addresses;
  }

  /**
   * Returns the current connection, and opens one if necessary.
   *
   * @throws {CommandError} None of the addresses responds.
   */
  async connection(): Promise<GrpcConnection> {
    const awaited = this.#current;
    const current = await awaited?.catch(() => undefined);
    // A login may still be retried after its command has given up. A new connection would keep the process
    // alive.
    if (this.#isClosed) throw new CommandError("The command has ended.");
    // Another call has abandoned or replaced it.
    if (awaited !== this.#current) return await this.connection();
    if (current?.isOpen === true) return current;
    return await this.#connect(this.addresses);
  }

  /**
   * Opens a connection that belongs to the caller. Rejects with the reason why the address can't be reached.
   */
  open(address: GrpcAddress, signal?: AbortSignal): Promise<GrpcConnection> {
    return GrpcConnection.open(address, this.settings, signal);
  }

  /**
   * Switches to another address, if there is one. Call it when the server at this connection can't serve
   * requests.
   */
  failOver(connection: GrpcConnection): void {
    const others = this.addresses.filter((address) => address !== connection.address);
    if (others.length === 0) return;
    void this.#current?.then(
      (current) => {
        if (current !== connection || this.#isClosed) return;
        this.#connect(others).catch(() => undefined); // the next call tries all addresses
      },
      () => undefined,
    );
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const connection of this.#opened) connection[Symbol.dispose]();
  }

  #connect(addresses: readonly GrpcAddress[]): Promise<GrpcConnection> {
    this.#current = this.#connectToFastest(addresses);
    return this.#current;
  }

  /** Connects to all addresses at once, and keeps the first one that answers. */
  async #connectToFastest(addresses: readonly GrpcAddress[]): Promise<GrpcConnection> {
    const losers = new AbortController();
    const attempts = addresses.map((address) => this.open(address, losers.signal));
    try {
      const first = await Promise.any(attempts);
      losers.abort();
      // Another one may have succeeded at the same moment.
      for (const attempt of attempts) {
        attempt.then(
          (connection) => connection !== first && connection[Symbol.dispose](),
          () => undefined,
        );
      }
      for (const connection of this.#opened) if (!connection.isOpen) this.#opened.delete(connection);
      this.#opened.add(first);
      if (this.#isClosed) first[Symbol.dispose]();
      return first;
    } catch (error) {
      const { errors } = error as AggregateError;
      const reasons = addresses.map(({ text }, index) => `${text}: ${messageOf(errors[index])}`).join("; ");
      const hint = addresses.some(({ isTls }) => isTls)
        ? "Check --endpoints and the certificates."
        : "Check --endpoints; a server with TLS needs https:// or --cacert.";
      throw new CommandError(`Cannot reach the cluster at ${reasons}. ${hint}`, 1, { cause: error });
    }
  }
}

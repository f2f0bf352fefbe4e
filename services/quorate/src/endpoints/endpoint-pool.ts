import { messageOf } from "@quorate/base";
import { type GrpcAddress, GrpcConnection } from "@quorate/grpc";
import { CommandError } from "../terminal/command-error";
import type { EndpointSettings } from "./endpoint-settings";

/**
 * Keeps a gRPC connection to one of the addresses in `--endpoints`. If that connection is lost, connects to
 * another of the addresses.
 */
export class EndpointPool implements Disposable {
  #currentConnection: Promise<GrpcConnection> | undefined;
  /**
   * All connections that may still be open. After a failover, the previous connection stays open for its
   * running calls and watches.
   */
  readonly #openedConnections = new Set<GrpcConnection>();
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
    const awaitedConnection = this.#currentConnection;
    const current = await awaitedConnection?.catch(() => undefined);
    // The client library may still retry a login after the command has given up. Don't open a new connection
    // for that retry, because the connection would keep the process alive.
    if (this.#isClosed) throw new CommandError("The command has ended.");
    // Another call has replaced the connection during the wait, so start over.
    if (awaitedConnection !== this.#currentConnection) return await this.connection();
    if (current?.isOpen === true) return current;
    return await this.#connect(this.addresses);
  }

  /**
   * Opens a separate connection that the pool doesn't track, so the caller must close it. Rejects with the
   * reason if the address can't be reached.
   */
  open(address: GrpcAddress, signal?: AbortSignal): Promise<GrpcConnection> {
    return GrpcConnection.open(address, this.settings, signal);
  }

  /**
   * Switches the pool to another address, if there is more than one. Call this when the server behind
   * `connection` can't serve requests.
   */
  failOver(connection: GrpcConnection): void {
    const otherAddresses = this.addresses.filter((address) => address !== connection.address);
    if (otherAddresses.length === 0) return;
    void this.#currentConnection?.then(
      (current) => {
        if (current !== connection || this.#isClosed) return;
        // If none of the other addresses responds, the next call tries all addresses.
        this.#connect(otherAddresses).catch(() => undefined);
      },
      () => undefined,
    );
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const connection of this.#openedConnections) connection[Symbol.dispose]();
  }

  #connect(addresses: readonly GrpcAddress[]): Promise<GrpcConnection> {
    this.#currentConnection = this.#connectToFastest(addresses);
    return this.#currentConnection;
  }

  /** Connects to all addresses at once, and keeps the first one that answers. */
  async #connectToFastest(addresses: readonly GrpcAddress[]): Promise<GrpcConnection> {
    const slowerAttemptsAborter = new AbortController();
    const attempts = addresses.map((address) => this.open(address, slowerAttemptsAborter.signal));
    try {
      const fastestConnection = await Promise.any(attempts);
      slowerAttemptsAborter.abort();
      // Another attempt may have connected at the same moment. Close any such extra connection.
      for (const attempt of attempts) {
        attempt.then(
          (connection) => connection !== fastestConnection && connection[Symbol.dispose](),
          () => undefined,
        );
      }
      for (const connection of this.#openedConnections)
        if (!connection.isOpen) this.#openedConnections.delete(connection);
      this.#openedConnections.add(fastestConnection);
      if (this.#isClosed) fastestConnection[Symbol.dispose]();
      return fastestConnection;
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

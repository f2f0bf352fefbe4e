import type { Socket } from "node:net";
import { systemClock, type Clock, type Instant } from "@quorate/base";
import { openFilesMax, FILE_DESCRIPTORS } from "@quorate/telemetry";
import type { LimitListener } from "./limit-counters";

export interface ConnectionLimitsOptions {
  /** The maximum number of concurrent connections. */
  readonly connectionsMax: number;
  /** The maximum number of concurrent connections from one IP address. */
  readonly addressConnectionsMax: number;
  /**
   * True if these limits are for the metrics addresses. Such a connection is accepted even if the process has
   * too few file descriptors left for a client's connection.
   */
  readonly isForMonitoring?: boolean;
}

/**
 * What happens with a new connection:
 * - "served": it is within the limits.
 * - "refused": it is over a limit, and its client gets an error response.
 * - "dropped": it is over a limit and is closed without a response, because too many clients are already
 *   being refused.
 */
export type ConnectionAdmission = "served" | "refused" | "dropped";

/** The fraction of all connections that one address may use, so that others can still connect. */
const ADDRESS_FRACTION_MAX = 0.9;
/** The fraction of all connections that may be pending: accepted, but without their first bytes yet. */
const PENDING_FRACTION_MAX = 0.25;
const PENDING_CONNECTIONS_MAX = 5000;
/**
 * The minimum time that a new connection gets to send its first bytes before it may be evicted. After a
 * restart, thousands of legitimate clients may connect at the same moment.
 */
const FIRST_BYTES_GRACE_MS = 1000;
/**
 * How many refused clients may be sent an error at the same time. Each keeps a file descriptor open for a
 * moment.
 */
const CONCURRENT_REFUSALS_MAX = 100;

/** Counts the connections of clients at all ports of a gateway, and decides which ones are served. */
export class ConnectionLimits {
  readonly #connectionsPerAddressMax: number;
  readonly #pendingConnectionsMax: number;
  readonly #connectionCountByAddress = new Map<string, number>();
  /**
   * The connections that haven't sent enough bytes to detect their protocol, oldest first. Each maps to the
   * time at which its wait began.
   */
  readonly #pendingConnections = new Map<Socket, Instant>();
  #servedCount = 0;
  #refusedCount = 0;

  constructor(
    private readonly options: ConnectionLimitsOptions,
    private readonly limitReached: LimitListener,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    const { connectionsMax, addressConnectionsMax } = options;
    this.#connectionsPerAddressMax = Math.min(
      addressConnectionsMax,
      Math.ceil(connectionsMax * ADDRESS_FRACTION_MAX),
    );
    this.#pendingConnectionsMax = Math.min(
      PENDING_CONNECTIONS_MAX,
      Math.ceil(connectionsMax * PENDING_FRACTION_MAX),
    );
  }

  /** The number of connections that are served. */
  get count(): number {
    return this.#servedCount;
  }

  /** Counts an accepted connection until it is closed. */
  admit(socket: Socket): ConnectionAdmission {
    // A Unix socket has no address. All its clients are on this machine.
    const { remoteAddress: address = "" } = socket;
    const connectionCountOfAddress = this.#connectionCountByAddress.get(address) ?? 0;
    const isFull = this.#servedCount >= this.options.connectionsMax && !this.#dropOldestPending();
    const isAddressFull =
      address !== "" &&
      connectionCountOfAddress >= this.#connectionsPerAddressMax &&
      !this.#dropOldestPending(address);
    if (isFull || isAddressFull) {
      this.limitReached(isFull ? "connections" : "address-connections");
      return this.#refuse(socket);
    }
    if (!this.#reserveDescriptor(socket)) {
      this.limitReached("connections");
      return this.#refuse(socket);
    }
    this.#servedCount += 1;
    this.#connectionCountByAddress.set(address, connectionCountOfAddress + 1);
    socket.once("close", () => {
      this.#servedCount -= 1;
      const remainingConnectionCount = this.#connectionCountByAddress.get(address)! - 1;
      if (remainingConnectionCount === 0) this.#connectionCountByAddress.delete(address);
      else this.#connectionCountByAddress.set(address, remainingConnectionCount);
    });
    return "served";
  }

  /**
   * Marks a connection as pending until its first bytes arrive. If too many connections are pending, or the
   * connection limit is reached, the oldest pending connection is closed. Legitimate clients send their first
   * bytes immediately.
   */
  awaitFirstBytes(socket: Socket): void {
    this.#pendingConnections.set(socket, this.clock.now());
    if (this.#pendingConnections.size > this.#pendingConnectionsMax) this.#dropOldestPending();
  }

  /** Ends the pending state: the client has sent its first bytes, or has disconnected. */
  endPending(socket: Socket): void {
    this.#pendingConnections.delete(socket);
  }

  /** Counts a client that has sent nothing for too long. */
  countFirstBytesTimeout(): void {
    this.limitReached("first-bytes");
  }

  /**
   * Closes the oldest connection that hasn't sent its first bytes yet.
   *
   * @param address If set, only connections from this IP address are considered.
   * @returns False if no connection has been pending for long enough.
   */
  #dropOldestPending(address?: string): boolean {
    for (const [socket, pendingSince] of this.#pendingConnections) {
      if (address !== undefined && socket.remoteAddress !== address) continue;
      if (this.clock.now() - pendingSince < FIRST_BYTES_GRACE_MS) return false;
      this.#pendingConnections.delete(socket);
      this.limitReached("silent-connections");
      socket.destroy();
      return true;
    }
    return false;
  }

  /**
   * Reserves a file descriptor for a new connection. If none is free, it closes the oldest connection that
   * hasn't sent its first bytes. That connection's descriptor is freed only a moment later, so the new
   * connection borrows one of the descriptors that are kept for monitoring.
   */
  #reserveDescriptor(socket: Socket): boolean {
    if (FILE_DESCRIPTORS.admit(socket, this.options.isForMonitoring === true ? "monitoring" : "client"))
      return true;
    return this.#dropOldestPending() && FILE_DESCRIPTORS.admit(socket, "monitoring");
  }

  #refuse(socket: Socket): ConnectionAdmission {
    if (this.#refusedCount >= CONCURRENT_REFUSALS_MAX || !FILE_DESCRIPTORS.admit(socket, "refusal"))
      return "dropped";
    this.#refusedCount += 1;
    socket.once("close", () => (this.#refusedCount -= 1));
    return "refused";
  }
}

/**
 * The fraction of a process's file descriptors that client connections may use. The rest is for the store,
 * the broker and other members.
 */
const CLIENT_FILE_DESCRIPTOR_FRACTION = 0.75;

/**
 * Returns the maximum number of client connections: the configured maximum, capped by the process's limit on
 * open files.
 */
export function connectionsWithinOpenFiles(configuredMax: number): number {
  return Math.min(configuredMax, Math.floor((openFilesMax() ?? Infinity) * CLIENT_FILE_DESCRIPTOR_FRACTION));
}

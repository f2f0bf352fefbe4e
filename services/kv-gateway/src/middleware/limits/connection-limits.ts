import type { Socket } from "node:net";
import { systemClock, type Clock, type Instant } from "@quorate/base";
import { openFilesMax, FILE_DESCRIPTORS } from "@quorate/telemetry";
import type { LimitListener } from "./limit-counters";

export interface ConnectionLimitsOptions {
  /** The most connections at once. */
  readonly connectionsMax: number;
  /** The most connections at once from one IP address. */
  readonly addressConnectionsMax: number;
  /**
   * True for connections of the monitoring. They are still served when too few file descriptors are left for
   * clients.
   */
  readonly isForMonitoring?: boolean;
}

/**
 * What happens with a new connection:
 * - "served": it is within the limits.
 * - "refused": it is over a limit, and its client gets an error.
 * - "dropped": so many clients are getting that error that this one is just disconnected.
 */
export type ConnectionAdmission = "served" | "refused" | "dropped";

/** The fraction of all connections that one address may use, so that others can still connect. */
const ADDRESS_FRACTION_MAX = 0.9;
/** The fraction of all connections that may be pending: accepted, but without their first bytes yet. */
const PENDING_FRACTION_MAX = 0.25;
const PENDING_MAX = 5000;
/**
 * Every client gets this time for its first bytes, since thousands of real ones may connect at the same
 * moment after a restart.
 */
const PENDING_MS_MIN = 1000;
/**
 * How many refused clients may be sent an error at the same time. Each keeps a file descriptor open for a
 * moment.
 */
const REFUSED_MAX = 100;

/** Counts the connections of clients at all ports of a gateway, and decides which ones are served. */
export class ConnectionLimits {
  readonly #addressMax: number;
  readonly #pendingMax: number;
  readonly #byAddress = new Map<string, number>();
  /**
   * Connections whose clients haven't sent enough to know the protocol, with their start. The oldest come
   * first.
   */
  readonly #pending = new Map<Socket, Instant>();
  #count = 0;
  #refused = 0;

  constructor(
    private readonly options: ConnectionLimitsOptions,
    private readonly limitReached: LimitListener,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    const { connectionsMax, addressConnectionsMax } = options;
    this.#addressMax = Math.min(addressConnectionsMax, Math.ceil(connectionsMax * ADDRESS_FRACTION_MAX));
    this.#pendingMax = Math.min(PENDING_MAX, Math.ceil(connectionsMax * PENDING_FRACTION_MAX));
  }

  /** The number of connections that are served. */
  get count(): number {
    return this.#count;
  }

  /** Counts an accepted connection until it is closed. */
  admit(socket: Socket): ConnectionAdmission {
    // A Unix socket has no address. All its clients are on this machine.
    const { remoteAddress: address = "" } = socket;
    const addressCount = this.#byAddress.get(address) ?? 0;
    const isFull = this.#count >= this.options.connectionsMax && !this.#dropOldestPending();
    const isAddressFull =
      address !== "" && addressCount >= this.#addressMax && !this.#dropOldestPending(address);
    if (isFull || isAddressFull) {
      this.limitReached(isFull ? "connections" : "address-connections");
      return this.#refuse(socket);
    }
    if (!this.#reserveDescriptor(socket)) {
      this.limitReached("connections");
      return this.#refuse(socket);
    }
    this.#count += 1;
    this.#byAddress.set(address, addressCount + 1);
    socket.once("close", () => {
      this.#count -= 1;
      const remaining = this.#byAddress.get(address)! - 1;
      if (remaining === 0) this.#byAddress.delete(address);
      else this.#byAddress.set(address, remaining);
    });
    return "served";
  }

  /**
   * Marks a connection as pending until its first bytes arrive. If too many are pending, or the connection
   * limit is reached, the oldest pending one is disconnected: real clients send at once.
   */
  awaitFirstBytes(socket: Socket): void {
    this.#pending.set(socket, this.clock.now());
    if (this.#pending.size > this.#pendingMax) this.#dropOldestPending();
  }

  /** Ends the pending state: the client has sent its first bytes, or has disconnected. */
  endPending(socket: Socket): void {
    this.#pending.delete(socket);
  }

  /** Counts a client that has sent nothing for too long. */
  countFirstBytesTimeout(): void {
    this.limitReached("first-bytes");
  }

  /**
   * Disconnects the oldest pending connection.
   *
   * @param address Only its connections count. Default: all.
   * @returns False if none has been pending for long enough.
   */
  #dropOldestPending(address?: string): boolean {
    for (const [socket, since] of this.#pending) {
      if (address !== undefined && socket.remoteAddress !== address) continue;
      if (this.clock.now() - since < PENDING_MS_MIN) return false;
      this.#pending.delete(socket);
      this.limitReached("silent-connections");
      socket.destroy();
      return true;
    }
    return false;
  }

  /**
   * Reserves a file descriptor. A dropped connection frees its own only a moment later, so the new one
   * borrows from the reserve.
   */
  #reserveDescriptor(socket: Socket): boolean {
    if (FILE_DESCRIPTORS.admit(socket, this.options.isForMonitoring === true ? "monitoring" : "client"))
      return true;
    return this.#dropOldestPending() && FILE_DESCRIPTORS.admit(socket, "monitoring");
  }

  #refuse(socket: Socket): ConnectionAdmission {
    if (this.#refused >= REFUSED_MAX || !FILE_DESCRIPTORS.admit(socket, "refusal")) return "dropped";
    this.#refused += 1;
    socket.once("close", () => (this.#refused -= 1));
    return "refused";
  }
}

/**
 * The fraction of a process's file descriptors that client connections may use. The rest is for the store,
 * the broker and other members.
 */
const CONNECTIONS_FRACTION = 0.75;

/** Returns how many connections the process can serve, by the files that the system lets it open. */
export function connectionsWithinOpenFiles(configuredMax: number): number {
  return Math.min(configuredMax, Math.floor((openFilesMax() ?? Infinity) * CONNECTIONS_FRACTION));
}

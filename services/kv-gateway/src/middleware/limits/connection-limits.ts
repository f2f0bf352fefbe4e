import type { Socket } from "node:net";
import { systemClock, type Clock, type Instant } from "@quorate/base";
import { openFilesMax, PROCESS_FILES } from "@quorate/telemetry";
import type { LimitListener } from "./limit-counters";

export interface ConnectionLimitsOptions {
  /** The most connections at once. */
  readonly connectionsMax: number;
  /** The most connections at once from one IP address. */
  readonly addressConnectionsMax: number;
  /** They are still served when file descriptors are too short for clients. */
  readonly isForMonitoring?: boolean;
}

/**
 * - "served": it is within the limits.
 * - "refused": its client should be told so.
 * - "dropped": so many clients are being told that this one isn't.
 */
export type Admission = "served" | "refused" | "dropped";

/** One address can't take the last places, so that others can still connect. */
const ADDRESS_SHARE_MAX = 0.9;
/** The part of all connections that may be silent. */
const SILENT_SHARE_MAX = 0.25;
const SILENT_MAX = 5000;
/** Every client gets this time for its first bytes, since thousands of real ones may connect at the same moment after a restart. */
const SILENT_MS_MIN = 1000;
/** Refused clients that are told so at once. Each keeps a file open for a moment. */
const REFUSED_MAX = 100;

/** Counts the connections of clients at all ports of a gateway, and decides which ones are served. */
export class ConnectionLimits {
  readonly #addressMax: number;
  readonly #silentMax: number;
  readonly #byAddress = new Map<string, number>();
  /** Connections whose clients haven't sent enough to know the protocol, with their start. The oldest come first. */
  readonly #silent = new Map<Socket, Instant>();
  #count = 0;
  #refused = 0;

  constructor(
    private readonly options: ConnectionLimitsOptions,
    private readonly reached: LimitListener,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {
    const { connectionsMax, addressConnectionsMax } = options;
    this.#addressMax = Math.min(addressConnectionsMax, Math.ceil(connectionsMax * ADDRESS_SHARE_MAX));
    this.#silentMax = Math.min(SILENT_MAX, Math.ceil(connectionsMax * SILENT_SHARE_MAX));
  }

  /** The number of connections that are served. */
  get count(): number {
    return this.#count;
  }

  /** Counts an accepted connection until it is closed. */
  admit(socket: Socket): Admission {
    // A Unix socket has no address. All its clients are on this machine.
    const { remoteAddress: address = "" } = socket;
    const ofAddress = this.#byAddress.get(address) ?? 0;
    const isFull = this.#count >= this.options.connectionsMax && !this.#dropOldestSilent();
    const isAddressFull = address !== "" && ofAddress >= this.#addressMax && !this.#dropOldestSilent(address);
    if (isFull || isAddressFull) {
      this.reached(isFull ? "connections" : "address-connections");
      return this.#refuse(socket);
    }
    if (!this.#hasFile(socket)) {
      this.reached("connections");
      return this.#refuse(socket);
    }
    this.#count += 1;
    this.#byAddress.set(address, ofAddress + 1);
    socket.once("close", () => {
      this.#count -= 1;
      const left = this.#byAddress.get(address)! - 1;
      if (left === 0) this.#byAddress.delete(address);
      else this.#byAddress.set(address, left);
    });
    return "served";
  }

  /**
   * Notes that a client must say something first. If too many are silent, or all places are taken, the one that has been silent for the
   * longest time is disconnected: real clients send at once.
   */
  awaitFirstBytes(socket: Socket): void {
    this.#silent.set(socket, this.clock.now());
    if (this.#silent.size > this.#silentMax) this.#dropOldestSilent();
  }

  /** The client has sent its first bytes, or is gone. */
  heard(socket: Socket): void {
    this.#silent.delete(socket);
  }

  /** The client has sent nothing for too long. */
  tooLate(): void {
    this.reached("first-bytes");
  }

  /** @param address Only its connections count. Default: all. @returns False if none has been silent for long enough. */
  #dropOldestSilent(address?: string): boolean {
    for (const [socket, since] of this.#silent) {
      if (address !== undefined && socket.remoteAddress !== address) continue;
      if (this.clock.now() - since < SILENT_MS_MIN) return false;
      this.#silent.delete(socket);
      this.reached("silent-connections");
      socket.destroy();
      return true;
    }
    return false;
  }

  /** A silent connection gives up its descriptor only a moment later, so the new one borrows from the reserve. */
  #hasFile(socket: Socket): boolean {
    if (PROCESS_FILES.admit(socket, this.options.isForMonitoring === true ? "monitoring" : "client"))
      return true;
    return this.#dropOldestSilent() && PROCESS_FILES.admit(socket, "monitoring");
  }

  #refuse(socket: Socket): Admission {
    if (this.#refused >= REFUSED_MAX || !PROCESS_FILES.admit(socket, "refusal")) return "dropped";
    this.#refused += 1;
    socket.once("close", () => (this.#refused -= 1));
    return "refused";
  }
}

/** The part of a process's files that client connections may take. The rest is for the store, the broker and other members. */
const CONNECTIONS_SHARE = 0.75;

/** Returns how many connections the process can serve, by the files that the system lets it open. */
export function connectionsWithinOpenFiles(wanted: number): number {
  return Math.min(wanted, Math.floor((openFilesMax() ?? Infinity) * CONNECTIONS_SHARE));
}

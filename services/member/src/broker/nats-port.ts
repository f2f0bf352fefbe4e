/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hasSeveralAddresses } from "@quorate/broker";
import { isEncryptedUrl } from "@quorate/options";
import { PortReservations } from "@quorate/programs";
import type { NatsAccess } from "../options/nats-access";

const LOOPBACK_HOST = "127.0.0.1";
/**
 * The ports that a member's broker tries. NATS's default port comes first, so that programs find the broker
 * without being given an address.
 */
export const NATS_PORTS: readonly number[] = Array.from({ length: 10 }, (_, offset) => 4222 + offset);

export function localNatsUrl(port: number): string {
  return `nats://${LOOPBACK_HOST}:${port}`;
}

/**
 * Chooses ports for a member's broker where the options don't set them. Each chosen port is reserved, so
 * members that start at the same time get different ports.
 */
export class NatsPorts implements Disposable {
  readonly #reservations = new PortReservations();
  /** The chosen ports, by the name of the file that stores each for the next start. */
  readonly #chosenPortByFile = new Map<string, number>();

  constructor(private readonly dataDir: string) {}

  /**
   * Chooses the ports that the options don't set, and returns the completed addresses.
   *
   * @param usesDefaultUrl True if the operator has configured no unencrypted address for the broker.
   */
  async choose(access: NatsAccess, usesDefaultUrl: boolean): Promise<NatsAccess> {
    const { natsProxyUrl: proxyUrl, natsAdmits } = access;
    if (natsAdmits === "off") return { ...access, listenNatsUrl: await this.#chooseUrl("inner-port", []) };
    const isEncrypted = proxyUrl !== undefined && isEncryptedUrl(proxyUrl);
    const url = usesDefaultUrl
      ? await this.#chooseUrl("nats-port", NATS_PORTS, isEncrypted ? proxyUrl : undefined)
      : access.listenNatsUrl;
    if (proxyUrl === undefined || isEncrypted) return { ...access, listenNatsUrl: url };
    // A broker behind the NATS proxy can announce only one address to clients. But clients with a secret need
    // to learn all of its addresses. So if there are several, these clients connect to the broker directly,
    // and there is no proxy.
    if (natsAdmits === "with-secret" && hasSeveralAddresses(url))
      return { ...access, natsProxyUrl: undefined };
    return { ...access, natsProxyUrl: url, listenNatsUrl: await this.#chooseUrl("inner-port", [], url) };
  }

  /**
   * Stores the ports for the next start, and releases their reservations. Call this once the broker listens.
   */
  commit(): void {
    for (const [file, port] of this.#chosenPortByFile) writeFileSync(this.#path(file), `${port}\n`);
    this[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.#reservations[Symbol.dispose]();
  }

  /**
   * Chooses a free port, and returns its URL. It tries the port of the last start, which is stored in `file`,
   * then `preferredPorts`, and then any port.
   *
   * @param excludedUrl An address that this process will listen on itself.
   */
  async #chooseUrl(file: string, preferredPorts: readonly number[], excludedUrl?: string): Promise<string> {
    const ports = [...this.#lastPort(file), ...preferredPorts].filter(
      (port) => !excludedUrl?.endsWith(`:${port}`),
    );
    const port = await this.#reservations.choose(LOOPBACK_HOST, ports);
    this.#chosenPortByFile.set(file, port);
    return localNatsUrl(port);
  }

  #lastPort(file: string): number[] {
    try {
      const port = Number(readFileSync(this.#path(file), "utf8"));
      return port > 0 && port < 65_536 ? [port] : [];
    } catch {
      return []; // the first start
    }
  }

  #path(file: string): string {
    return join(this.dataDir, "broker", file);
  }
}

/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hasSeveralAddresses } from "@quorate/broker";
import { isEncryptedUrl } from "@quorate/options";
import { PortReservations } from "@quorate/programs";
import type { NatsAccess } from "../options/nats-access";

const HOST = "127.0.0.1";
/** NATS's own port comes first, so that programs find the broker without an address. */
export const NATS_PORTS: readonly number[] = Array.from({ length: 10 }, (_, offset) => 4222 + offset);

export function localNatsUrl(port: number): string {
  return `nats://${HOST}:${port}`;
}

/**
 * Chooses the ports of a member's broker that nobody has set. Members that start at the same time get
 * different ones.
 */
export class NatsPorts implements Disposable {
  readonly #reservations = new PortReservations();
  /** The chosen ports, by the name of the file that stores each for the next start. */
  readonly #chosen = new Map<string, number>();

  constructor(private readonly dataDir: string) {}

  /**
   * Fills in the ports that the options leave open.
   *
   * @param isDefault No unencrypted address was configured.
   */
  async choose(access: NatsAccess, isDefault: boolean): Promise<NatsAccess> {
    const { natsProxyUrl: proxyUrl, natsAdmits } = access;
    if (natsAdmits === "off") return { ...access, listenNatsUrl: await this.#chooseUrl("inner-port", []) };
    const isEncrypted = proxyUrl !== undefined && isEncryptedUrl(proxyUrl);
    const url = isDefault
      ? await this.#chooseUrl("nats-port", NATS_PORTS, isEncrypted ? proxyUrl : undefined)
      : access.listenNatsUrl;
    if (proxyUrl === undefined || isEncrypted) return { ...access, listenNatsUrl: url };
    // Behind the NATS proxy, a broker can announce only one address. Clients with a secret rely on learning
    // all of them.
    if (natsAdmits === "with-secret" && hasSeveralAddresses(url))
      return { ...access, natsProxyUrl: undefined };
    return { ...access, natsProxyUrl: url, listenNatsUrl: await this.#chooseUrl("inner-port", [], url) };
  }

  /**
   * Stores the ports for the next start, and releases their reservations. Call this once the broker listens.
   */
  commit(): void {
    for (const [file, port] of this.#chosen) writeFileSync(this.#path(file), `${port}\n`);
    this[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.#reservations[Symbol.dispose]();
  }

  /**
   * Chooses the port of the last start, else the first free one of `preferred`, else any.
   *
   * @param except An address that this process will listen on itself.
   */
  async #chooseUrl(file: string, preferred: readonly number[], except?: string): Promise<string> {
    const ports = [...this.#lastPort(file), ...preferred].filter((port) => !except?.endsWith(`:${port}`));
    const port = await this.#reservations.choose(HOST, ports);
    this.#chosen.set(file, port);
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

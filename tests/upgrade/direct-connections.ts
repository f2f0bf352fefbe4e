import { freePorts } from "../harness/ports";
import { TcpLink } from "../harness/tcp-link";

export const DIRECT_MODES = (process.env["UPGRADE_DIRECT"] ?? "on,flapping").split(",");

/** Members listen on 127.0.0.1 and advertise this host, where a link forwards to them. */
const HOST = "127.0.0.2";
const BREAK_EVERY_MS = 1500;

/** Turns the direct connections of members on or off, or breaks them again and again. */
export class DirectConnections implements AsyncDisposable {
  /** The number of connections that were broken. */
  broken = 0;
  readonly #links = new Map<string, TcpLink>();
  readonly #timer = setInterval(() => this.#breakAll(), BREAK_EVERY_MS);

  private constructor(
    private readonly mode: string,
    private readonly members: readonly string[],
  ) {}

  static async open(mode: string, members: readonly string[]): Promise<DirectConnections> {
    if (!["on", "off", "flapping"].includes(mode)) throw new Error(`"${mode}" is not on, off or flapping`);
    const direct = new DirectConnections(mode, members);
    const ports = mode === "flapping" ? await freePorts(members.length) : [];
    for (const [at, port] of ports.entries())
      direct.#links.set(members[at]!, await TcpLink.open(port, { host: HOST, port }));
    return direct;
  }

  flagsOf(name: string): readonly string[] {
    if (this.mode === "on" || !this.members.includes(name)) return [];
    const link = this.#links.get(name);
    return ["--direct-connections", link === undefined ? "off" : `${HOST}:${link.port}`];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    for (const link of this.#links.values()) await link[Symbol.asyncDispose]();
  }

  #breakAll(): void {
    for (const link of this.#links.values()) {
      this.broken += link.connectionCount;
      link.cut();
      link.heal();
    }
  }
}

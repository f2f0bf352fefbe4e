import { synchronousCheck, ProbeServer } from "@quorate/http-server";

/**
 * Responds to health probes while a start converts or restores data, which may take longer than a supervisor
 * waits. `/livez` passes, and `/readyz` fails with the work that is being done. The gateway takes the
 * addresses over.
 */
export class StartProbes {
  #server: Promise<ProbeServer | undefined> | undefined;
  #work = "";

  /**
   * Starts serving the probes, or updates the work that they report.
   *
   * @param urls Those of `--listen-metrics-urls`. `https://` ones wait for the gateway, which owns their
   *   certificates.
   */
  open(work: string, urls: readonly string[] = []): void {
    this.#work = work;
    const plain = urls.filter((url) => url.startsWith("http://"));
    if (plain.length === 0) return;
    const ready = [synchronousCheck("started", () => this.#work)];
    // If an address is in use, the gateway will say so.
    this.#server ??= ProbeServer.listen({ urls: plain }, { ready }).catch(() => undefined);
  }

  async close(): Promise<void> {
    await (await this.#server)?.[Symbol.asyncDispose]();
    this.#server = undefined;
  }
}

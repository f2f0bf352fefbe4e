import { synchronousCheck, ProbeServer } from "@quorate/http-server";

/**
 * Responds to health probes while a starting member converts or restores data, which may take longer than a
 * supervisor waits. `/livez` passes, and `/readyz` fails with a description of the current work. Once the
 * gateway starts, it listens on the probes' addresses instead.
 */
export class StartProbes {
  #server: Promise<ProbeServer | undefined> | undefined;
  #workDescription = "";

  /**
   * Starts serving the health probes, or updates the description of the work that `/readyz` reports.
   *
   * @param urls The addresses of `--listen-metrics-urls`. `https://` addresses are served only later, by the
   *   gateway, which manages their certificates.
   */
  open(workDescription: string, urls: readonly string[] = []): void {
    this.#workDescription = workDescription;
    const plainHttpUrls = urls.filter((url) => url.startsWith("http://"));
    if (plainHttpUrls.length === 0) return;
    const readinessChecks = [synchronousCheck("started", () => this.#workDescription)];
    // An error is ignored here. If an address is in use, the gateway reports that when it starts.
    this.#server ??= ProbeServer.listen({ urls: plainHttpUrls }, { ready: readinessChecks }).catch(
      () => undefined,
    );
  }

  async close(): Promise<void> {
    await (await this.#server)?.[Symbol.asyncDispose]();
    this.#server = undefined;
  }
}

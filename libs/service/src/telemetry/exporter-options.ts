import { readFile } from "node:fs/promises";
import { Agent } from "node:http";
import { Agent as HttpsAgent, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";
import { connect, type ConnectionOptions } from "node:tls";
import { asError } from "@quorate/base";
import type { Collector } from "./otlp-settings";

interface ExporterOptions {
  readonly url: string;
  readonly headers: Record<string, string>;
  readonly timeoutMillis: number;
  readonly httpAgentOptions: (protocol: string) => Agent;
}

/** Returns the options for one of the SDK's exporters. */
export function exporterOptions(collector: Collector): ExporterOptions {
  const { url, headers, timeoutMs } = collector;
  return {
    url,
    headers,
    timeoutMillis: timeoutMs,
    // The SDK's own timeout begins only once a connection stands.
    httpAgentOptions: (protocol) =>
      protocol === "http:" ? new Agent({ keepAlive: true, timeout: timeoutMs }) : new TlsAgent(collector),
  };
}

/** Says why an export has failed. It leaves out the collector's own words, which may repeat a header. */
export function exportFailureText(error: Error): string {
  const { code } = error as { code?: number | string };
  return typeof code === "number" ? `HTTP status ${code}` : error.message || (code ?? error.name);
}

/**
 * Reads the certificates for each connection, so renewed files apply, and an unreadable file fails the export. The SDK reads them only
 * once, and trusts the system's authorities if it can't read the given one.
 */
class TlsAgent extends HttpsAgent {
  constructor(private readonly collector: Collector) {
    super({ keepAlive: true, timeout: collector.timeoutMs });
  }

  override createConnection(
    options: RequestOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    this.#connect(options as ConnectionOptions).then(
      (socket) => done?.(null, socket),
      (error: unknown) => done?.(asError(error), undefined as never),
    );
  }

  async #connect(options: ConnectionOptions): Promise<Duplex> {
    const { ca, cert, key } = this.collector.tlsFiles;
    if ((cert === undefined) !== (key === undefined))
      throw new Error(
        "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY must be set together",
      );
    return connect({
      ...options,
      ca: await contentOf(ca, "CERTIFICATE"),
      cert: await contentOf(cert, "CLIENT_CERTIFICATE"),
      key: await contentOf(key, "CLIENT_KEY"),
    });
  }
}

/** The error leaves out the path, because someone may have put the key itself into the variable. */
async function contentOf(path: string | undefined, setting: string): Promise<Buffer | undefined> {
  if (path === undefined) return undefined;
  return await readFile(path).catch((error: unknown) => {
    const { code } = error as NodeJS.ErrnoException;
    throw new Error(`can't read the file of OTEL_EXPORTER_OTLP_${setting}: ${code}`);
  });
}

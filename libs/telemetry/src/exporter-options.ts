import { Agent, type AgentOptions } from "node:http";
import { Agent as HttpsAgent, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";
import { connect, type ConnectionOptions } from "node:tls";
import { asError, hideQuotedCredentials, proxyAgentOptions } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { Collector } from "./otlp-settings";

export interface ExporterOptions {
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
    httpAgentOptions: (protocol) =>
      protocol === "http:" ? new Agent(agentOptions(collector)) : new TlsAgent(collector),
  };
}

function agentOptions({ timeoutMs, proxy }: Collector): AgentOptions {
  // The HTTP agent needs its own timeout, because the SDK's timeout starts only once the connection is
  // established.
  return { keepAlive: true, timeout: timeoutMs, ...proxyAgentOptions(proxy) };
}

/**
 * Describes why an export failed. The description omits the collector's response body, which may echo a
 * secret header.
 */
export function exportFailureText(error: Error, { proxy }: Pick<Collector, "proxy">): string {
  const { code } = error as { code?: number | string };
  const text =
    typeof code === "number"
      ? `HTTP status ${code}`
      : hideQuotedCredentials(error.message) || (code ?? error.name);
  return proxy === undefined
    ? text
    : `${text}. The export went through a proxy: to go around it, add the collector to NO_PROXY`;
}

/**
 * An HTTPS agent that rereads the certificate files for each connection. So renewed certificates take effect,
 * and an unreadable file fails the export. The SDK would read the files only once, and would trust the
 * system's CAs if it couldn't read the configured CA.
 */
class TlsAgent extends HttpsAgent {
  constructor(private readonly collector: Collector) {
    // TLS session caching is off, because a resumed session would keep using a certificate that has been
    // replaced.
    super({ ...agentOptions(collector), maxCachedSessions: 0 });
  }

  override createConnection(
    options: RequestOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    this.#readCertificates()
      .then((certificates) => {
        const tlsOptions = { ...options, ...certificates };
        // With a proxy, Node calls back once the tunnel is established.
        if (this.collector.proxy !== undefined) super.createConnection(tlsOptions, done);
        else done?.(null, connect(tlsOptions as ConnectionOptions));
      })
      .catch((error: unknown) => done?.(asError(error), undefined as never));
  }

  async #readCertificates(): Promise<Record<"ca" | "cert" | "key", Buffer | undefined>> {
    const { ca, cert, key } = this.collector.tlsFiles;
    if ((cert === undefined) !== (key === undefined))
      throw new Error(
        "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY must be set together",
      );
    return {
      ca: await readPemFile(ca, "CERTIFICATE"),
      cert: await readPemFile(cert, "CLIENT_CERTIFICATE"),
      key: await readPemFile(key, "CLIENT_KEY"),
    };
  }
}

/**
 * Reads a certificate or key file. The error omits the path, because someone may have put the private key
 * itself into the environment variable instead of a path.
 */
async function readPemFile(path: string | undefined, variableSuffix: string): Promise<Buffer | undefined> {
  if (path === undefined) return undefined;
  return await readSmallFileAsync(path).catch((error: unknown) => {
    const { code } = error as NodeJS.ErrnoException;
    throw new Error(`can't read the file of OTEL_EXPORTER_OTLP_${variableSuffix}: ${code}`);
  });
}

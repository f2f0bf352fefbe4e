import { createSecureContext, getCACertificates, type SecureContext } from "node:tls";
import { messageOf, proxyFor, proxyAgentOptions, type Proxies } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { NodeHttpHandler, type NodeHttpHandlerOptions } from "@smithy/node-http-handler";

/** The trusted CAs and the proxies for requests to S3, STS and SSO. */
export interface ConnectionSettings {
  /** The TLS context with the trusted CAs. */
  readonly trust: SecureContext;
  readonly proxies: Proxies | undefined;
}

/**
 * A request handler for the SDK that chooses the proxy for each request. The host isn't known earlier,
 * because the SDK derives it.
 */
export class ProxyChoosingHandler {
  readonly #handlersByProxy = new Map<string | undefined, NodeHttpHandler>();

  constructor(
    private readonly connections: ConnectionSettings,
    /** The timeouts for connections and requests. */
    private readonly limits: NodeHttpHandlerOptions,
  ) {}

  readonly handle: NodeHttpHandler["handle"] = (request, options) => {
    const { protocol, hostname, port } = request;
    const proxy = proxyFor(`${protocol}//${hostname}:${port ?? ""}`, this.connections.proxies);
    return this.#handlersByProxy
      .getOrInsertComputed(proxy, () => this.#createHandler(proxy))
      .handle(request, options);
  };

  destroy(): void {
    for (const handler of this.#handlersByProxy.values()) handler.destroy();
  }

  #createHandler(proxy: string | undefined): NodeHttpHandler {
    const { limits, connections } = this;
    const httpAgentOptions = proxyAgentOptions(proxy);
    // The timeout is set on the HTTP agent, because only the agent can close a connection whose proxy never
    // opens the CONNECT tunnel.
    const timeout = limits.socketTimeout ?? limits.requestTimeout;
    const httpsAgentOptions = { ...httpAgentOptions, secureContext: connections.trust, timeout };
    return new NodeHttpHandler({ ...limits, httpAgent: httpAgentOptions, httpsAgent: httpsAgentOptions });
  }
}

/**
 * Creates a TLS context that trusts the CAs of Node and of the system. The CAs in the file `bundlePath` are
 * added to these, so that a bundle meant for another server does no harm.
 */
export async function createTrustContext(
  bundlePath: string | undefined,
  warn: (text: string) => void,
): Promise<SecureContext> {
  const trustedCertificates = new Set([...getCACertificates(), ...getCACertificates("system")]);
  try {
    if (bundlePath) trustedCertificates.add(String(await readSmallFileAsync(bundlePath)));
  } catch (error) {
    warn(`the CA bundle for S3 is ignored, because it can't be read: ${messageOf(error)}`);
  }
  // A certificate chain may end at a trusted intermediate CA instead of a root. Quorate's other CA files
  // allow that too.
  return createSecureContext({ ca: [...trustedCertificates], allowPartialTrustChain: true });
}

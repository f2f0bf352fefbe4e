import { createSecureContext, getCACertificates, type SecureContext } from "node:tls";
import { messageOf, proxyFor, proxyAgentOptions, type Proxies } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import { NodeHttpHandler, type NodeHttpHandlerOptions } from "@smithy/node-http-handler";

/** The trusted CAs and the proxies for requests to S3, STS and SSO. */
export interface ConnectionSettings {
  readonly trust: SecureContext;
  readonly proxies: Proxies | undefined;
}

/**
 * A request handler for the SDK that chooses the proxy for each request. The host isn't known earlier,
 * because the SDK derives it.
 */
export class ProxyChoosingHandler {
  readonly #byProxy = new Map<string | undefined, NodeHttpHandler>();

  constructor(
    private readonly connections: ConnectionSettings,
    private readonly limits: NodeHttpHandlerOptions,
  ) {}

  readonly handle: NodeHttpHandler["handle"] = (request, options) => {
    const { protocol, hostname, port } = request;
    const proxy = proxyFor(`${protocol}//${hostname}:${port ?? ""}`, this.connections.proxies);
    return this.#byProxy.getOrInsertComputed(proxy, () => this.#handlerFor(proxy)).handle(request, options);
  };

  destroy(): void {
    for (const handler of this.#byProxy.values()) handler.destroy();
  }

  #handlerFor(proxy: string | undefined): NodeHttpHandler {
    const { limits, connections } = this;
    const httpAgent = proxyAgentOptions(proxy);
    // Only the agent can close a connection on which a proxy never opens the tunnel.
    const timeout = limits.socketTimeout ?? limits.requestTimeout;
    const httpsAgent = { ...httpAgent, secureContext: connections.trust, timeout };
    return new NodeHttpHandler({ ...limits, httpAgent, httpsAgent });
  }
}

/**
 * Trusts the CAs of Node and of the system. Those in the file `bundle` come on top, so that a bundle meant
 * for another server does no harm.
 */
export async function createTrustContext(
  bundle: string | undefined,
  warn: (text: string) => void,
): Promise<SecureContext> {
  const ca = new Set([...getCACertificates(), ...getCACertificates("system")]);
  try {
    if (bundle) ca.add(String(await readSmallFileAsync(bundle)));
  } catch (error) {
    warn(`the CA bundle for S3 is ignored, because it can't be read: ${messageOf(error)}`);
  }
  // As in every other CA file, a chain may end at an intermediate CA.
  return createSecureContext({ ca: [...ca], allowPartialTrustChain: true });
}

import type { AgentOptions } from "node:https";
import { createSecureContext, getCACertificates, type SecureContext } from "node:tls";
import { messageOf, type Proxies } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";

/** Options for the SDK's request handler. It makes its own agents from them. */
export interface Connections {
  readonly httpAgent: AgentOptions;
  readonly httpsAgent: AgentOptions;
}

export function connectionsOf(trust: SecureContext, proxies: Proxies | undefined): Connections {
  const httpAgent = { ...(proxies && { proxyEnv: proxies }) };
  return { httpAgent, httpsAgent: { ...httpAgent, secureContext: trust } };
}

/** Trusts the CAs of Node and of the system. Those in the file `bundle` come on top, so that a bundle meant for another server does no harm. */
export async function trustWith(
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

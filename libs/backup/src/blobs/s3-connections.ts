import { readFile } from "node:fs/promises";
import type { AgentOptions } from "node:https";
import { createSecureContext, getCACertificates, type SecureContext } from "node:tls";
import { messageOf } from "@quorate/base";

/** Options for the SDK's request handler. It makes its own agents from them. */
export interface Connections {
  readonly httpAgent: AgentOptions;
  readonly httpsAgent: AgentOptions;
}

export type Proxies = Readonly<Record<string, string>>;

/** For a proxy, these are addresses of its own machine. */
const LOOPBACK = ["localhost", "127.0.0.1", "::1"];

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
    if (bundle) ca.add(await readFile(bundle, "utf8"));
  } catch (error) {
    warn(`the CA bundle for S3 is ignored, because it can't be read: ${messageOf(error)}`);
  }
  // As in every other CA file, a chain may end at an intermediate CA.
  return createSecureContext({ ca: [...ca], allowPartialTrustChain: true });
}

/** Returns the proxy variables in the form that Node reads as the AWS tools do; `undefined` if they name no proxy. */
export function proxiesIn(env: NodeJS.ProcessEnv, warn: (text: string) => void): Proxies | undefined {
  const valueOf = (name: string): string => env[name.toLowerCase()] || env[name] || "";
  const proxies: Record<string, string> = {};
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY"]) {
    const value = valueOf(name);
    if (value === "") continue;
    const address = proxyAddress(value);
    if (address !== undefined) proxies[name] = address;
    // The value may hold a password, so it is not shown.
    else warn(`${name} is ignored for S3, because it is no address such as http://host:port`);
  }
  if (Object.keys(proxies).length === 0) return undefined;
  // Node exempts the subdomains of a name only if it begins with a dot.
  const exempt = valueOf("NO_PROXY")
    .split(/[\s,]+/)
    .flatMap((host) => (host === "" ? [] : [host, `.${host}`]));
  return { ...proxies, NO_PROXY: [...LOOPBACK, ...exempt].join(",") };
}

function proxyAddress(value: string): string | undefined {
  try {
    const { protocol, href } = new URL(value.includes("://") ? value : `http://${value}`);
    decodeURIComponent(href); // Node's agent would throw for a stray % in the password
    return /^https?:$/.test(protocol) ? href : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The proxy settings from the environment. We evaluate `NO_PROXY` ourselves and give Node's HTTP agents only
 * the chosen proxy, because Node's agents don't support CIDR ranges in `NO_PROXY`.
 */

export interface Proxies {
  readonly HTTP_PROXY?: string;
  readonly HTTPS_PROXY?: string;
  /** The entries of `NO_PROXY`, in lower case. */
  readonly exempt: readonly string[];
}

/** An IPv4 or IPv6 address. */
interface IpAddress {
  /** The width of the address: 32 for IPv4, and 128 for IPv6. */
  readonly bits: 32 | 128;
  readonly value: bigint;
}

/** Loopback hosts are never proxied, because a proxy would resolve them to its own machine. */
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];

/**
 * Reads the proxy variables as curl and the AWS tools do; `undefined` if they name no proxy.
 *
 * @param purpose What the proxies are for, such as `S3`. Warnings name it.
 */
export function readProxySettings(
  env: Readonly<Record<string, string | undefined>>,
  purpose: string,
  warn: (text: string) => void,
): Proxies | undefined {
  const readVariable = (name: string): string => env[name.toLowerCase()] || env[name] || "";
  const proxies: Record<string, string> = {};
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY"]) {
    const value = readVariable(name);
    if (value === "") continue;
    const address = parseProxyUrl(value);
    if (address !== undefined) proxies[name] = address;
    // The value may hold a password, so it is not shown.
    else warn(`${name} is ignored for ${purpose}, because it is no address such as http://host:port`);
  }
  if (Object.keys(proxies).length === 0) return undefined;
  const noProxyEntries =
    readVariable("NO_PROXY")
      .toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  return { ...proxies, exempt: [...LOOPBACK_HOSTS, ...noProxyEntries] };
}

/**
 * Returns the proxy that requests to `url` go through, if any. As in curl and Go, a host name is not resolved
 * to compare it with the IP ranges in `NO_PROXY`.
 */
export function proxyFor(url: string, proxies: Proxies | undefined): string | undefined {
  if (proxies === undefined) return undefined;
  const { protocol, hostname, port } = new URL(url);
  const isSecure = protocol === "https:";
  const address = parseIpAddress(hostname);
  const isExempt = proxies.exempt.some((noProxyEntry) => {
    const [, host = noProxyEntry, exemptPort] = /^(\[.*\]|[^:]*):(\d+)$/.exec(noProxyEntry) ?? [];
    if (exemptPort !== undefined && exemptPort !== (port || (isSecure ? "443" : "80"))) return false;
    if (host === "*") return true;
    return address === undefined ? isInDomain(hostname, host) : isInRange(address, host);
  });
  return isExempt ? undefined : proxies[isSecure ? "HTTPS_PROXY" : "HTTP_PROXY"];
}

/** Returns options with which an HTTP agent of Node sends all its requests through `proxy`. */
export function proxyAgentOptions(proxy: string | undefined): { readonly proxyEnv?: Record<string, string> } {
  return proxy === undefined ? {} : { proxyEnv: { HTTP_PROXY: proxy, HTTPS_PROXY: proxy } };
}

/** @param domain `example.com`, `.example.com` or `*.example.com`. */
function isInDomain(name: string, domain: string): boolean {
  return `.${name}`.endsWith(`.${domain.replace(/^\*?\./, "")}`);
}

/**
 * Whether an IP address lies in a range from `NO_PROXY`.
 *
 * @param range `10.0.0.1`, `10.0.0.0/8` or `10.0.0.1-10.0.0.9`, or the same forms with IPv6. Any other text
 *   matches no address.
 */
function isInRange({ bits, value }: IpAddress, range: string): boolean {
  const [, firstAddressText = "", prefixLength = bits, lastAddressText = firstAddressText] =
    /^([^/-]+)(?:\/(\d+)|-(.+))?$/.exec(range) ?? [];
  const first = parseIpAddress(firstAddressText);
  const last = parseIpAddress(lastAddressText);
  if (first?.bits !== bits || last?.bits !== bits || Number(prefixLength) > bits) return false;
  const hostBits = BigInt(bits - Number(prefixLength));
  return value >> hostBits >= first.value >> hostBits && value >> hostBits <= last.value >> hostBits;
}

function parseIpAddress(text: string): IpAddress | undefined {
  const isV4 = /^\d+(?:\.\d+){3}$/.test(text);
  // The URL parser validates the address, and normalizes its spelling.
  const host = URL.parse(`http://${isV4 || text.startsWith("[") ? text : `[${text}]`}`)?.hostname;
  if (host === undefined) return undefined;
  if (isV4)
    return {
      bits: 32,
      value: host.split(".").reduce((addressSoFar, octet) => addressSoFar * 256n + BigInt(octet), 0n),
    };
  const [groupsBeforeGap = [], groupsAfterGap = []] = host
    .split("::")
    .map((half) => half.match(/[\da-f]+/g) ?? []);
  const groups = [
    ...groupsBeforeGap,
    ...Array<string>(8 - groupsBeforeGap.length - groupsAfterGap.length).fill("0"),
    ...groupsAfterGap,
  ];
  return { bits: 128, value: BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`) };
}

function parseProxyUrl(value: string): string | undefined {
  try {
    const { protocol, href } = new URL(value.includes("://") ? value : `http://${value}`);
    decodeURIComponent(href); // Node's agent would throw for a stray % in the password
    return /^https?:$/.test(protocol) ? href : undefined;
  } catch {
    return undefined;
  }
}

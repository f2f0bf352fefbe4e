/** The option `proxyEnv` of Node's HTTP agents. */
export type Proxies = Readonly<Record<string, string>>;

/** For a proxy, these are addresses of its own machine. */
const LOOPBACK = ["localhost", "127.0.0.1", "::1"];

/**
 * Returns the proxy variables in the form that Node reads as curl and the AWS tools do; `undefined` if they name no proxy.
 *
 * @param purpose For warnings: `S3`.
 */
export function proxiesIn(
  env: Readonly<Record<string, string | undefined>>,
  purpose: string,
  warn: (text: string) => void,
): Proxies | undefined {
  const valueOf = (name: string): string => env[name.toLowerCase()] || env[name] || "";
  const proxies: Record<string, string> = {};
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY"]) {
    const value = valueOf(name);
    if (value === "") continue;
    const address = proxyAddress(value);
    if (address !== undefined) proxies[name] = address;
    // The value may hold a password, so it is not shown.
    else warn(`${name} is ignored for ${purpose}, because it is no address such as http://host:port`);
  }
  if (Object.keys(proxies).length === 0) return undefined;
  // Node exempts the subdomains of a name only if it begins with a dot.
  const exempt = valueOf("NO_PROXY")
    .split(/[\s,]+/)
    .flatMap((host) => (host === "" ? [] : [host, `.${host}`]));
  return { ...proxies, NO_PROXY: [...LOOPBACK, ...exempt].join(",") };
}

/** Returns the proxy that requests to `url` go through, if any. */
export function proxyFor(url: string, proxies: Proxies | undefined): string | undefined {
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, "");
  const names = [host, `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`];
  const isExempt = (proxies?.NO_PROXY ?? "")
    .toLowerCase()
    .split(",")
    .some((entry) => {
      const suffix = /^\*?(\..+)$/.exec(entry)?.[1];
      return entry === "*" || names.some((name) => (suffix ? `.${name}`.endsWith(suffix) : name === entry));
    });
  return isExempt ? undefined : proxies?.[protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY"];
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

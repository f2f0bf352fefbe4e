import { readFileSync } from "node:fs";
import { hostname } from "node:os";

/** resolv.conf(5) caps the option `ndots` at this value. */
const NDOTS_MAX = 15;

/**
 * Returns the names to query in DNS, in order, until one has records. Node applies the search domains only
 * when it looks up addresses. etcd applies them to SRV records too, by the rules of Go's resolver, which are
 * followed here.
 *
 * @param resolvConfText Content of `/etc/resolv.conf`.
 * @param host This machine's name. Its domain is searched if the settings name none.
 */
export function dnsSearchNames(
  name: string,
  resolvConfText: string = readResolvConf(),
  host: string = hostname(),
): string[] {
  if (name.endsWith(".")) return [name];
  let searchDomains: readonly string[] = [];
  /** A name with at least this many dots is tried as it is first, before the search domains are appended. */
  let ndots = 1;
  for (const line of resolvConfText.split("\n")) {
    const [keyword, ...values] = line.trim().split(/\s+/);
    if (keyword === "search") searchDomains = values;
    if (keyword === "domain" && values.length > 0) searchDomains = values.slice(0, 1);
    const ndotsOption =
      keyword === "options" ? values.findLast((value) => value.startsWith("ndots:")) : undefined;
    if (ndotsOption !== undefined)
      ndots = Math.min(Number.parseInt(ndotsOption.split(":")[1]!, 10) || 0, NDOTS_MAX);
  }
  searchDomains = searchDomains.filter((domain) => domain !== ".");
  if (searchDomains.length === 0) searchDomains = /\.(.+)/.exec(host)?.slice(1) ?? [];
  const qualifiedNames = searchDomains.map((domain) => `${name}.${domain}`);
  return name.split(".").length > ndots ? [name, ...qualifiedNames] : [...qualifiedNames, name];
}

function readResolvConf(): string {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    return readFileSync("/etc/resolv.conf", "utf8");
  } catch {
    return ""; // the defaults apply
  }
}

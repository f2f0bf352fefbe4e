import { spawnSync } from "node:child_process";
import { ConfigurationError, dnsSearchNames } from "@quorate/options";

export interface DiscoveryOptions {
  /** The value of `--discovery-srv`. */
  readonly domain: string;
  /** The value of `--discovery-srv-name`. */
  readonly service: string | undefined;
  /** The name of this member. */
  readonly name: string;
  readonly advertisedPeerUrls: readonly string[];
}

export interface DnsResponses {
  /** The targets of the SRV records: one list for each service name that was looked up, in the same order. */
  readonly targets: readonly (readonly { readonly host: string; readonly port: number }[])[];
  /** The IP addresses of each host, by host name. */
  readonly addresses: Readonly<Record<string, readonly string[]>>;
}

/**
 * Looks up SRV records and IP addresses in DNS.
 *
 * @param services The names whose SRV records are needed.
 * @param hosts Further hosts whose IP addresses are needed.
 */
export type DnsLookup = (services: readonly string[], hosts: readonly string[]) => DnsResponses;

/**
 * Finds the initial members by SRV records, as etcd does with `--discovery-srv`. The record that resolves to
 * the address of this member's peer URL stands for this member. The other members are named by their
 * addresses until they publish their own names.
 *
 * @returns A value for `--initial-cluster`.
 * @throws {ConfigurationError} There are no records, or none for this member.
 */
export function discoverInitialCluster(options: DiscoveryOptions, lookUp: DnsLookup = queryDns): string {
  const { domain, service, name, advertisedPeerUrls } = options;
  const suffix = service === undefined ? "" : `-${service}`;
  const services = [`_etcd-server-ssl${suffix}._tcp.${domain}`, `_etcd-server${suffix}._tcp.${domain}`];
  const ownHostsAndPorts = advertisedPeerUrls.map((url) => hostAndPort(url));
  const { targets, addresses } = lookUp(
    services,
    ownHostsAndPorts.map(({ host }) => host),
  );
  const endpointsOf = ({ host, port }: { readonly host: string; readonly port: number }): string[] =>
    (addresses[host] ?? []).map((address) => `${address} ${port}`);
  const ownEndpoints = new Set(ownHostsAndPorts.flatMap(endpointsOf));
  let hasOwnRecord = false;
  const initialMembers = ["https", "http"].flatMap((scheme, index) =>
    (targets[index] ?? []).map((target) => {
      const isOwn = endpointsOf(target).some((endpoint) => ownEndpoints.has(endpoint));
      hasOwnRecord ||= isOwn;
      const hostPort = `${target.host}:${target.port}`;
      return `${isOwn ? name : hostPort}=${scheme}://${hostPort}`;
    }),
  );
  if (initialMembers.length === 0)
    throw discoveryError(domain, `there are no SRV records for ${services.join(" or ")}`);
  if (!hasOwnRecord)
    throw discoveryError(
      domain,
      `no SRV record leads to this member's peer URL ${advertisedPeerUrls.join()}`,
    );
  return initialMembers.join();
}

function hostAndPort(url: string): { readonly host: string; readonly port: number } {
  const [, host = "", port = ""] = /^\w+:\/\/\[?(.*?)\]?:(\d+)$/.exec(url) ?? [];
  return { host, port: Number(port) };
}

const DNS_TIMEOUT_MS = 15_000;

/** Queries DNS in a child process, because options are read synchronously. */
function queryDns(services: readonly string[], hosts: readonly string[]): DnsResponses {
  const script = `
    const dns = require("node:dns").promises;
    const [services, hosts] = JSON.parse(process.argv[1]);
    const all = (items, ask) => Promise.all(items.map((item) => ask(item).catch(() => [])));
    (async () => {
      const found = await all(services, async (names) => {
        for (const name of names) {
          const records = await dns.resolveSrv(name).catch(() => []);
          if (records.length > 0) return records;
        }
        return [];
      });
      const targets = found.map((records) => records.map(({ name, port }) => ({ host: name.replace(/\\.$/, ""), port })));
      const known = [...new Set([...hosts, ...targets.flat().map(({ host }) => host)])];
      const addresses = await all(known, async (host) => (await dns.lookup(host, { all: true })).map(({ address }) => address));
      console.log(JSON.stringify({ targets, addresses: Object.fromEntries(known.map((host, at) => [host, addresses[at]])) }));
    })();`;
  const searchNamesByService = services.map((service) => dnsSearchNames(service));
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
  const { stdout } = spawnSync(
    process.execPath,
    ["-e", script, JSON.stringify([searchNamesByService, hosts])],
    {
      encoding: "utf8",
      timeout: DNS_TIMEOUT_MS,
    },
  );
  return stdout === "" ? { targets: [], addresses: {} } : (JSON.parse(stdout) as DnsResponses);
}

function discoveryError(domain: string, why: string): ConfigurationError {
  return new ConfigurationError([
    { source: "--discovery-srv", given: domain, allowed: why, isTransient: true },
  ]);
}

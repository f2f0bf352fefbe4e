import type { SrvRecord } from "node:dns";
import { resolveSrv } from "node:dns/promises";
import { dnsSearchNames } from "@quorate/options";
import { parseBooleanFlag } from "../endpoints/endpoint-settings";
import { CommandError, ToolExit, usageError } from "../terminal/command-error";

export interface DiscoveryFlags {
  /** The domain whose SRV records list the client addresses. */
  readonly discoverySrv?: string;
  /** A suffix for the service name in the SRV records. */
  readonly discoverySrvName?: string;
  readonly insecureDiscovery?: string;
}

/**
 * Rejects `--insecure-discovery=false`. With that setting, etcdctl requires each server certificate to
 * contain the discovery domain. Quorate doesn't implement that check, and continuing without it would be less
 * secure than the user asked for.
 */
export function refuseSecureDiscovery({ discoverySrv, insecureDiscovery }: DiscoveryFlags): void {
  if (discoverySrv && !parseBooleanFlag("--insecure-discovery", insecureDiscovery || "true"))
    throw usageError(
      "--insecure-discovery=false is not supported. Give --endpoints in place of the domain.",
      ToolExit.UNSUPPORTED,
    );
}

/**
 * Returns a value for `--endpoints` from the SRV records of `--discovery-srv`.
 *
 * @throws {CommandError} There are no such records.
 */
export async function discoveredEndpoints(
  { discoverySrv, discoverySrvName }: DiscoveryFlags,
  lookUp: (name: string) => Promise<readonly SrvRecord[]> = searchSrv,
): Promise<string> {
  const suffix = `${discoverySrvName ? `-${discoverySrvName}` : ""}._tcp.${discoverySrv}`;
  const srvNamesByScheme = { https: `_etcd-client-ssl${suffix}`, http: `_etcd-client${suffix}` };
  const urlsByScheme = await Promise.all(
    Object.entries(srvNamesByScheme).map(async ([scheme, service]) =>
      (await lookUp(service).catch(() => [])).map(({ name, port }) => `${scheme}://${name}:${port}`),
    ),
  );
  if (urlsByScheme.flat().length > 0) return urlsByScheme.flat().join();
  throw new CommandError(`DNS gives no SRV records for ${Object.values(srvNamesByScheme).join(" or ")}.`);
}

async function searchSrv(service: string): Promise<readonly SrvRecord[]> {
  for (const name of dnsSearchNames(service)) {
    const records = await resolveSrv(name).catch(() => []);
    if (records.length > 0) return records;
  }
  return [];
}

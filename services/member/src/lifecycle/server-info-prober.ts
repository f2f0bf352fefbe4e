import { lookup } from "node:dns/promises";
import { messageOf, startTimer, systemClock, type Clock } from "@quorate/base";
import { ServerInfoReader, type PeerOptions } from "@quorate/broker";
import type { QueryResponses, PeerServerInfo, ProbePurpose, ServerInfoFailure } from "@quorate/lifecycle";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import { isUsableUrl } from "../broker/peer-tracker";
import { parseBrokerName, parseServerName } from "../joining/broker-names";
import { advertisedPeerUrls } from "../options/initial-member-check";

type ProbeResults = QueryResponses["serverInfos"];

/**
 * The timeout of a probe, by its purpose. A peer whose machine is off delays each start by the time for a
 * check.
 */
const PROBE_TIMEOUT_MS: Readonly<Record<ProbePurpose, number>> = {
  start: 700,
  check: 700,
  find: 2000,
  join: 2000,
};
/**
 * A peer that has accepted the connection is running, but may be busy or far away. It gets this much longer
 * to send its server info.
 */
const GRACE_MS = 5000;
const REFRESH_MS = 1000;
/**
 * A connected member is probed again after this time. Open connections don't show that new ones would fail,
 * as with an expired certificate, or that a proxy sends new ones to another cluster.
 */
const REUSE_MS = 5 * 60_000;
const PEER_URL_HINT = "Give a member's peer URL, which usually has port 2380";

/**
 * Probes the brokers at peer URLs for their server info (NATS INFO). Only real peers count: their
 * certificates are checked as for any connection between members.
 */
export class ServerInfoProber {
  #last: { readonly urls: string; results: ProbeResults; refreshAt: number } | undefined;
  /** The server info of connected members, each with the IP addresses that its URL had at that time. */
  #reusable: readonly {
    readonly serverInfo: PeerServerInfo;
    readonly addresses: string;
    readonly until: number;
  }[] = [];

  /** @param ownId Returns the id of this process's broker, while it runs. */
  constructor(
    private readonly options: PeerOptions,
    private readonly ownId: () => string | undefined,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {}

  async probe(
    peerUrls: readonly string[],
    purpose: ProbePurpose,
    waitsFor: readonly string[] = [],
  ): Promise<ProbeResults> {
    const own = purpose === "start" ? [] : advertisedPeerUrls(this.options);
    const urls = [...new Set(peerUrls)].filter((url) => isUsableUrl(url) && !own.includes(url));
    if (urls.length === 0) return [];
    const reader = new ServerInfoReader(this.options, urls, { isShortLived: true });
    const probes = urls.map((url) =>
      probePeer(
        url,
        { purpose, graceMs: waitsFor.includes(url) ? GRACE_MS : 0, ownId: this.ownId() },
        reader,
      ),
    );
    const all = Promise.all(probes);
    if (purpose !== "join") return await all;
    // When joining, the first member that responds is enough, so one that hangs delays nothing.
    return await Promise.race([
      all,
      ...probes.map((probe) => probe.then((result) => ("problem" in result ? all : [result]))),
    ]);
  }

  /**
   * Probes like a check, but reuses the last server info of a connected member, which saves both sides a TLS
   * handshake. An open connection outlives a change in DNS. So a name with new addresses is probed again: a
   * recovered cluster may have taken it over.
   *
   * @param connected The peer URLs of the members that have just responded over the open connections.
   * @param brokerCluster The cluster name of this member's broker. Server info with another name is never
   *   reused.
   */
  async probeUnlessConnected(
    urls: readonly string[],
    connected: readonly string[],
    brokerCluster: string | undefined,
  ): Promise<ProbeResults> {
    const candidates = connected.filter((url) => urls.includes(url) && isUsableUrl(url));
    const resolved = new Map(
      await Promise.all(candidates.map(async (url) => [url, await addressesOf(url)] as const)),
    );
    const now = this.clock.now();
    const reused = this.#reusable.filter(
      ({ serverInfo, addresses, until }) => now < until && addresses === resolved.get(serverInfo.url),
    );
    const others = urls.filter((url) => !reused.some(({ serverInfo }) => serverInfo.url === url));
    const results = await this.probe(others, "check");
    const added = results.flatMap((serverInfo) => {
      const addresses = resolved.get(serverInfo.url);
      const isPeer = "brokerCluster" in serverInfo && serverInfo.brokerCluster === brokerCluster;
      return isPeer && addresses !== undefined ? { serverInfo, addresses, until: now + REUSE_MS } : [];
    });
    this.#reusable = [...reused, ...added];
    return [...results, ...reused.map(({ serverInfo }) => serverInfo)];
  }

  /** See {@link ServerInfoReader.knock}. */
  knock(url: string, cluster: string): void {
    new ServerInfoReader(this.options, [url], { isShortLived: true }).announceCluster(url, cluster, GRACE_MS);
  }

  /**
   * Probes like a check, but only the first call waits. Later calls return the last results, and refresh them
   * in the background. So a peer whose machine is off doesn't slow down a member that polls.
   */
  async probeCached(urls: readonly string[]): Promise<ProbeResults> {
    const last = this.#last;
    const nextAt = (): number => this.clock.now() + REFRESH_MS;
    if (last?.urls !== urls.join()) {
      const results = await this.probe(urls, "check");
      this.#last = { urls: urls.join(), results, refreshAt: nextAt() };
      return results;
    }
    if (this.clock.now() >= last.refreshAt) {
      last.refreshAt = Infinity;
      void this.probe(urls, "check")
        .then((results) => (last.results = results))
        .catch(() => undefined) // a certificate may be unreadable while it is replaced
        .finally(() => (last.refreshAt = nextAt()));
    }
    return last.results;
  }
}

/** Returns where a new connection to this URL would go, or `undefined` if DNS doesn't say so in time. */
async function addressesOf(url: string): Promise<string | undefined> {
  const path = socketPathOf(url);
  if (path !== undefined) return path;
  const timeout = Promise.withResolvers<undefined>();
  const timer = startTimer(PROBE_TIMEOUT_MS.check, () => timeout.resolve(undefined));
  try {
    const records = await Promise.race([lookup(parseListenUrl(url).host, { all: true }), timeout.promise]);
    return records
      ?.map(({ address }) => address)
      .sort()
      .join();
  } catch {
    return undefined; // the probe then fails for the same reason
  } finally {
    timer.cancel();
  }
}

async function probePeer(
  url: string,
  {
    purpose,
    graceMs,
    ownId,
  }: { readonly purpose: ProbePurpose; readonly graceMs: number; readonly ownId: string | undefined },
  reader: ServerInfoReader,
): Promise<ProbeResults[number]> {
  const readInfo = (): ReturnType<ServerInfoReader["read"]> =>
    reader.read(url, PROBE_TIMEOUT_MS[purpose], graceMs);
  const first = await readInfo();
  // A connection that closes without a byte means a refused certificate, or a member that has just exited. A
  // second try tells them apart. The third cause, a broker that doesn't listen yet, is ruled out at the other
  // end: see `PeerRelay.accept`.
  const serverInfo =
    purpose === "join" && "code" in first && first.code === "turned-away" ? await readInfo() : first;
  const permanentFailure = (problem: string): ServerInfoFailure => ({ url, problem, isPermanent: true });
  if ("server" in serverInfo) {
    const { member, ancestors } = parseServerName(serverInfo.server);
    if (serverInfo.isForClients)
      return permanentFailure(`this is a broker's address for applications. ${PEER_URL_HINT}`);
    const name = parseBrokerName(serverInfo.cluster);
    return name
      ? { url, ...name, name: member, ancestors, ...(serverInfo.id === ownId && { isSelf: true }) }
      : permanentFailure(`it is no member of Quorate. ${PEER_URL_HINT}`);
  }
  const { code = "", reason = messageOf(serverInfo) } = serverInfo as { code?: string; reason?: string };
  if (purpose === "join" && code === "silent" && (await reader.speaksHttp(url, PROBE_TIMEOUT_MS.join)))
    return permanentFailure(`it speaks HTTP, as a client URL or an etcd does. ${PEER_URL_HINT}`);
  if (code === "no-broker") return permanentFailure(`it is no member of Quorate. ${PEER_URL_HINT}`);
  if (code === "server-refused")
    return permanentFailure(
      `its certificate is refused (${reason}). Check --peer-trusted-ca-file. ${PEER_URL_HINT}`,
    );
  if (/^ERR_SSL_.*ALERT/.test(code) || (purpose === "join" && code === "turned-away"))
    return permanentFailure(
      `it refuses this member's certificate (${reason}). --peer-cert-file needs one from the CA of the members, for this machine's address`,
    );
  if (code.startsWith("ERR_SSL_"))
    return permanentFailure(`it doesn't speak TLS (${reason}). ${PEER_URL_HINT}`);
  return { url, problem: reason, isPermanent: false };
}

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
 * The timeout for reading a peer broker's server info, by the purpose of the probe. The timeouts for "start"
 * and "check" are short, because each start of a member waits that long for a peer whose machine is off.
 */
const PROBE_TIMEOUT_MS: Readonly<Record<ProbePurpose, number>> = {
  start: 700,
  check: 700,
  find: 2000,
  join: 2000,
};
/**
 * The extra time that a peer gets to send its server info after it has accepted the connection. Such a peer
 * is running, but may be busy or far away.
 */
const CONNECTED_PEER_GRACE_MS = 5000;
const CACHE_REFRESH_MS = 1000;
/**
 * How long the server info of a connected member is reused before the member is probed again. An open
 * connection doesn't prove that a new connection would work: a certificate may have expired, or a proxy may
 * now send new connections to another cluster.
 */
const SERVER_INFO_REUSE_MS = 5 * 60_000;
const PEER_URL_HINT = "Give a member's peer URL, which usually has port 2380";

/**
 * Probes the brokers at peer URLs for their server info (NATS INFO). Only real peers count: their
 * certificates are checked as for any connection between members.
 */
export class ServerInfoProber {
  /** The results that `probeCached` returns. `urls` holds the probed URLs, joined by commas. */
  #cachedProbe: { readonly urls: string; results: ProbeResults; refreshAt: number } | undefined;
  /**
   * The cached server infos of connected members. `addresses` holds the IP addresses to which the member's
   * URL resolved when it was probed. `until` is when the entry expires.
   */
  #reusableServerInfos: readonly {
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
    urlsWithLongTimeout: readonly string[] = [],
  ): Promise<ProbeResults> {
    const ownUrls = purpose === "start" ? [] : advertisedPeerUrls(this.options);
    const urls = [...new Set(peerUrls)].filter((url) => isUsableUrl(url) && !ownUrls.includes(url));
    if (urls.length === 0) return [];
    const reader = new ServerInfoReader(this.options, urls, { isShortLived: true });
    const probes = urls.map((url) =>
      probePeer(
        url,
        {
          purpose,
          graceMs: urlsWithLongTimeout.includes(url) ? CONNECTED_PEER_GRACE_MS : 0,
          ownId: this.ownId(),
        },
        reader,
      ),
    );
    const allResults = Promise.all(probes);
    if (purpose !== "join") return await allResults;
    // When joining, the first member that responds is enough. So a peer that hangs doesn't delay the join.
    return await Promise.race([
      allResults,
      ...probes.map((probe) => probe.then((result) => ("problem" in result ? allResults : [result]))),
    ]);
  }

  /**
   * Probes the peers with the purpose "check", but reuses the last server info of each member that is still
   * connected. That saves both sides a TLS handshake.
   *
   * A member is probed anyway if its host name now resolves to other addresses. The open connection survives
   * such a change in DNS, but a new connection may lead to another cluster, which a recovery has created.
   *
   * @param connectedUrls The peer URLs of the members that have just responded over the open connections.
   * @param brokerCluster The cluster name of this member's broker. Server info with another name is never
   *   reused.
   */
  async probeUnlessConnected(
    urls: readonly string[],
    connectedUrls: readonly string[],
    brokerCluster: string | undefined,
  ): Promise<ProbeResults> {
    const reusableUrls = connectedUrls.filter((url) => urls.includes(url) && isUsableUrl(url));
    const addressesByUrl = new Map(
      await Promise.all(reusableUrls.map(async (url) => [url, await resolveAddresses(url)] as const)),
    );
    const now = this.clock.now();
    const reusedEntries = this.#reusableServerInfos.filter(
      ({ serverInfo, addresses, until }) => now < until && addresses === addressesByUrl.get(serverInfo.url),
    );
    const urlsToProbe = urls.filter((url) => !reusedEntries.some(({ serverInfo }) => serverInfo.url === url));
    const results = await this.probe(urlsToProbe, "check");
    const newEntries = results.flatMap((serverInfo) => {
      const addresses = addressesByUrl.get(serverInfo.url);
      const isInOwnCluster = "brokerCluster" in serverInfo && serverInfo.brokerCluster === brokerCluster;
      return isInOwnCluster && addresses !== undefined
        ? { serverInfo, addresses, until: now + SERVER_INFO_REUSE_MS }
        : [];
    });
    this.#reusableServerInfos = [...reusedEntries, ...newEntries];
    return [...results, ...reusedEntries.map(({ serverInfo }) => serverInfo)];
  }

  /**
   * Sends a NATS cluster name to the broker at `url`, by dialing it with that name. See {@link
   * ServerInfoReader.announceCluster}.
   */
  announceClusterName(url: string, cluster: string): void {
    new ServerInfoReader(this.options, [url], { isShortLived: true }).announceCluster(
      url,
      cluster,
      CONNECTED_PEER_GRACE_MS,
    );
  }

  /**
   * Probes the peers with the purpose "check", for callers that poll. Only the first call waits for the
   * results. Later calls return the cached results, and refresh them in the background. So a peer whose
   * machine is off doesn't slow down the caller.
   */
  async probeCached(urls: readonly string[]): Promise<ProbeResults> {
    const cached = this.#cachedProbe;
    const nextRefreshAt = (): number => this.clock.now() + CACHE_REFRESH_MS;
    if (cached?.urls !== urls.join()) {
      const results = await this.probe(urls, "check");
      this.#cachedProbe = { urls: urls.join(), results, refreshAt: nextRefreshAt() };
      return results;
    }
    if (this.clock.now() >= cached.refreshAt) {
      cached.refreshAt = Infinity;
      void this.probe(urls, "check")
        .then((results) => (cached.results = results))
        .catch(() => undefined) // a certificate may be unreadable while it is replaced
        .finally(() => (cached.refreshAt = nextRefreshAt()));
    }
    return cached.results;
  }
}

/**
 * Returns the IP addresses (or the socket path) that a new connection to this URL would use, joined into one
 * text. Returns `undefined` if the DNS lookup fails or times out.
 */
async function resolveAddresses(url: string): Promise<string | undefined> {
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
  const firstAttempt = await readInfo();
  // "turned-away" means that the peer closed the connection without sending a byte. The peer has then either
  // refused this member's certificate or just exited, and a second attempt tells which. A peer whose broker
  // doesn't listen yet would look the same, but the peer's `PeerRelay.accept` prevents that case.
  const serverInfo =
    purpose === "join" && "code" in firstAttempt && firstAttempt.code === "turned-away"
      ? await readInfo()
      : firstAttempt;
  const permanentFailure = (problem: string): ServerInfoFailure => ({ url, problem, isPermanent: true });
  if ("server" in serverInfo) {
    const { member, ancestors } = parseServerName(serverInfo.server);
    if (serverInfo.isForClients)
      return permanentFailure(`this is a broker's address for applications. ${PEER_URL_HINT}`);
    const brokerName = parseBrokerName(serverInfo.cluster);
    return brokerName
      ? { url, ...brokerName, name: member, ancestors, ...(serverInfo.id === ownId && { isSelf: true }) }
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

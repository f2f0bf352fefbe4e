import { lookup } from "node:dns/promises";
import { messageOf, startTimer, systemClock, type Clock } from "@quorate/base";
import { Greetings, type PeerOptions } from "@quorate/broker";
import type { Answers, Greeting, GreetingPurpose, NoGreeting } from "@quorate/lifecycle";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import { isUsableUrl } from "../broker/peer-keeper";
import { brokerNameOf, titleIn } from "../joining/broker-names";
import { advertisedPeerUrls } from "../options/founder-check";

type Heard = Answers["greetings"];

/** A peer whose machine is off delays each start by the time for a check. */
const WITHIN_MS: Readonly<Record<GreetingPurpose, number>> = {
  start: 700,
  check: 700,
  find: 2000,
  join: 2000,
};
/** A peer that has accepted the connection is running, but may be busy or far away. It gets this much longer to send its greeting. */
const GRACE_MS = 5000;
const REFRESH_MS = 1000;
/**
 * A connected member is greeted again after this time. Open connections don't show that new ones would fail, as with an expired
 * certificate, or that a proxy sends new ones to another cluster.
 */
const REUSE_MS = 5 * 60_000;
const PEER_URL = "Give a member's peer URL, which usually has port 2380";

/** Listens to the brokers at peer URLs. Only peers count: their certificates are checked as for any connection between members. */
export class PeerGreetings {
  #last: { readonly urls: string; heard: Heard; refreshAt: number } | undefined;
  /** The greetings of connected members, each with the IP addresses that its URL had at that time. */
  #reusable: readonly { readonly greeting: Greeting; readonly addresses: string; readonly until: number }[] =
    [];

  /** @param ownId Returns the id of this process's broker, while it runs. */
  constructor(
    private readonly options: PeerOptions,
    private readonly ownId: () => string | undefined,
    private readonly clock: Pick<Clock, "now"> = systemClock,
  ) {}

  async of(
    given: readonly string[],
    purpose: GreetingPurpose,
    waitsFor: readonly string[] = [],
  ): Promise<Heard> {
    const own = purpose === "start" ? [] : advertisedPeerUrls(this.options);
    const urls = [...new Set(given)].filter((url) => isUsableUrl(url) && !own.includes(url));
    if (urls.length === 0) return [];
    const greetings = new Greetings(this.options, urls, { isShortLived: true });
    const asked = urls.map((url) =>
      hear(url, { purpose, graceMs: waitsFor.includes(url) ? GRACE_MS : 0, ownId: this.ownId() }, greetings),
    );
    const all = Promise.all(asked);
    if (purpose !== "join") return await all;
    // A member that answers doesn't wait for one that hangs.
    return await Promise.race([
      all,
      ...asked.map((one) => one.then((heard) => ("problem" in heard ? all : [heard]))),
    ]);
  }

  /**
   * Like a check, but reuses the last greeting of a connected member, which saves both sides a TLS handshake. An open connection
   * outlives a change in DNS. So a name with new addresses is greeted again: a recovered cluster may have taken it over.
   *
   * @param connected The peer URLs of the members that have just answered over the open connections.
   * @param brokerCluster The cluster name of this member's broker. Greetings with another name are never reused.
   */
  async watch(
    urls: readonly string[],
    connected: readonly string[],
    brokerCluster: string | undefined,
  ): Promise<Heard> {
    const candidates = connected.filter((url) => urls.includes(url) && isUsableUrl(url));
    const resolved = new Map(
      await Promise.all(candidates.map(async (url) => [url, await addressesOf(url)] as const)),
    );
    const now = this.clock.now();
    const reused = this.#reusable.filter(
      ({ greeting, addresses, until }) => now < until && addresses === resolved.get(greeting.url),
    );
    const others = urls.filter((url) => !reused.some(({ greeting }) => greeting.url === url));
    const heard = await this.of(others, "check");
    const added = heard.flatMap((greeting) => {
      const addresses = resolved.get(greeting.url);
      const isPeer = "brokerCluster" in greeting && greeting.brokerCluster === brokerCluster;
      return isPeer && addresses !== undefined ? { greeting, addresses, until: now + REUSE_MS } : [];
    });
    this.#reusable = [...reused, ...added];
    return [...heard, ...reused.map(({ greeting }) => greeting)];
  }

  /** See {@link Greetings.knock}. */
  knock(url: string, cluster: string): void {
    new Greetings(this.options, [url], { isShortLived: true }).knock(url, cluster, GRACE_MS);
  }

  /** Like a check, but only the first call waits. So a peer whose machine is off doesn't slow down a member that asks again and again. */
  async lately(urls: readonly string[]): Promise<Heard> {
    const last = this.#last;
    const nextAt = (): number => this.clock.now() + REFRESH_MS;
    if (last?.urls !== urls.join()) {
      const heard = await this.of(urls, "check");
      this.#last = { urls: urls.join(), heard, refreshAt: nextAt() };
      return heard;
    }
    if (this.clock.now() >= last.refreshAt) {
      last.refreshAt = Infinity;
      void this.of(urls, "check")
        .then((heard) => (last.heard = heard))
        .catch(() => undefined) // a certificate may be unreadable while it is replaced
        .finally(() => (last.refreshAt = nextAt()));
    }
    return last.heard;
  }
}

/** Returns where a new connection to this URL would go, or `undefined` if DNS doesn't say so in time. */
async function addressesOf(url: string): Promise<string | undefined> {
  const path = socketPathOf(url);
  if (path !== undefined) return path;
  const late = Promise.withResolvers<undefined>();
  const timer = startTimer(WITHIN_MS.check, () => late.resolve(undefined));
  try {
    const found = await Promise.race([lookup(parseListenUrl(url).host, { all: true }), late.promise]);
    return found
      ?.map(({ address }) => address)
      .sort()
      .join();
  } catch {
    return undefined; // the greeting then fails for the same reason
  } finally {
    timer.cancel();
  }
}

async function hear(
  url: string,
  {
    purpose,
    graceMs,
    ownId,
  }: { readonly purpose: GreetingPurpose; readonly graceMs: number; readonly ownId: string | undefined },
  greetings: Greetings,
): Promise<Heard[number]> {
  const greet = (): ReturnType<Greetings["of"]> => greetings.of(url, WITHIN_MS[purpose], graceMs);
  const first = await greet();
  // A connection that closes without a byte means a refused certificate, or a member that has just exited. A second try tells them apart.
  // The third cause, a broker that doesn't listen yet, is ruled out at the other end: see `PeerRelay.accept`.
  const greeting =
    purpose === "join" && "code" in first && first.code === "turned-away" ? await greet() : first;
  const final = (problem: string): NoGreeting => ({ url, problem, isFinal: true });
  if ("server" in greeting) {
    const { member, ancestors } = titleIn(greeting.server);
    if (greeting.isForClients) return final(`this is a broker's address for applications. ${PEER_URL}`);
    const name = brokerNameOf(greeting.cluster);
    return name
      ? { url, ...name, name: member, ancestors, ...(greeting.id === ownId && { isSelf: true }) }
      : final(`it is no member of Quorate. ${PEER_URL}`);
  }
  const { code = "", reason = messageOf(greeting) } = greeting as { code?: string; reason?: string };
  if (purpose === "join" && code === "silent" && (await greetings.speaksHttp(url, WITHIN_MS.join)))
    return final(`it speaks HTTP, as a client URL or an etcd does. ${PEER_URL}`);
  if (code === "no-broker") return final(`it is no member of Quorate. ${PEER_URL}`);
  if (code === "server-refused")
    return final(`its certificate is refused (${reason}). Check --peer-trusted-ca-file. ${PEER_URL}`);
  if (/^ERR_SSL_.*ALERT/.test(code) || (purpose === "join" && code === "turned-away"))
    return final(
      `it refuses this member's certificate (${reason}). --peer-cert-file needs one from the CA of the members, for this machine's address`,
    );
  if (code.startsWith("ERR_SSL_")) return final(`it doesn't speak TLS (${reason}). ${PEER_URL}`);
  return { url, problem: reason, isFinal: false };
}

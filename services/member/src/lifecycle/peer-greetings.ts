import { messageOf, systemClock } from "@quorate/base";
import { Greetings, type PeerOptions } from "@quorate/broker";
import type { Answers, GreetingPurpose, NoGreeting } from "@quorate/lifecycle";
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
const PEER_URL = "Give a member's peer URL, which usually has port 2380";

/** Listens to the brokers at peer URLs. Only peers count: their certificates are checked as for any connection between members. */
export class PeerGreetings {
  #last: { readonly urls: string; heard: Heard; refreshAt: number } | undefined;

  /** @param ownId Returns the id of this process's broker, while it runs. */
  constructor(
    private readonly options: PeerOptions,
    private readonly ownId: () => string | undefined,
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

  /** See {@link Greetings.knock}. */
  knock(url: string, cluster: string): void {
    new Greetings(this.options, [url], { isShortLived: true }).knock(url, cluster, GRACE_MS);
  }

  /** Like a check, but only the first call waits. So a peer whose machine is off doesn't slow down a member that asks again and again. */
  async lately(urls: readonly string[]): Promise<Heard> {
    const last = this.#last;
    const nextAt = (): number => systemClock.now() + REFRESH_MS;
    if (last?.urls !== urls.join()) {
      const heard = await this.of(urls, "check");
      this.#last = { urls: urls.join(), heard, refreshAt: nextAt() };
      return heard;
    }
    if (systemClock.now() >= last.refreshAt) {
      last.refreshAt = Infinity;
      void this.of(urls, "check")
        .then((heard) => (last.heard = heard))
        .catch(() => undefined) // a certificate may be unreadable while it is replaced
        .finally(() => (last.refreshAt = nextAt()));
    }
    return last.heard;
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
  const greeting = await greetings.of(url, WITHIN_MS[purpose], graceMs);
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
  if (/^ERR_SSL_.*ALERT/.test(code))
    return final(
      `it refuses this member's certificate (${reason}). --peer-cert-file needs one from the CA of the members`,
    );
  if (code.startsWith("ERR_SSL_")) return final(`it doesn't speak TLS (${reason}). ${PEER_URL}`);
  return { url, problem: reason, isFinal: false };
}

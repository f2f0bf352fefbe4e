import { everyBeat, parseHexId, type Clock, type Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { Subscription } from "@quorate/transport";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import type { MemberId } from "./leader-view";
import { NODE_ANSWER_MS } from "./node-queries";
import type { Routing } from "./routing";

export interface HomeSearchOptions {
  /** A name or an id. A word such as `a1` can be both, and then the id wins. */
  readonly homeMember: string;
  readonly listenClientUrls: readonly string[];
  readonly advertiseClientUrls: readonly string[];
}

/** The default of a gateway's `--listen-client-urls` and `--advertise-client-urls`. */
export const DEFAULT_CLIENT_URL = "http://127.0.0.1:2379";
const CHECK_MS = 1000;

/** Returns the id that `--home-member` may be. */
export function homeIdOf(given: string): MemberId | undefined {
  return /^[0-9a-f]{1,16}$/i.test(given) ? (parseHexId(given) as MemberId) : undefined;
}

/**
 * Keeps the home member of a separate gateway up to date. A raft-node that heals gets a new id, but keeps its name and its client URLs. If
 * no member fits, the gateway has no home member and answers for the whole cluster until one does.
 *
 * A member that is only down stays the home member, so that monitoring notices it by Status.
 */
export class HomeSearch implements Disposable {
  readonly #timer: Timer;
  readonly #leaderChanges: Subscription;
  /** The given name, or that of the member with the given id. */
  #name: string;
  #firstFound: MemberId | undefined;
  #hasLogged = false;
  #appliedIndex = 0;
  #turn = 0;

  constructor(
    private readonly options: HomeSearchOptions,
    private readonly routing: Pick<Routing, "directory" | "queries" | "tracker">,
    clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn">,
  ) {
    this.#name = options.homeMember;
    this.#timer = everyBeat(clock, CHECK_MS, () => this.#ask());
    this.#leaderChanges = routing.tracker.onChange(() => this.#ask());
    this.#ask();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#leaderChanges.unsubscribe();
  }

  #ask(): void {
    const { directory, queries, tracker } = this.routing;
    const { heardOf } = directory;
    this.#turn += 1;
    const asked = tracker.leader?.member ?? heardOf[this.#turn % heardOf.length];
    if (asked === undefined) return;
    queries.status(asked, NODE_ANSWER_MS, (status) => {
      if (status !== undefined && status.members.length > 0) this.#learn(status);
    });
  }

  #learn({ members, memberId, leader, appliedIndex }: NodeStatus): void {
    const { directory, tracker } = this.routing;
    const isOfLeader = memberId === leader;
    // A member that lags must not bring back an old id, nor take away a member that it doesn't know yet.
    if (!isOfLeader && appliedIndex < this.#appliedIndex) return;
    this.#appliedIndex = appliedIndex;
    const listed = this.#find(members);
    // After a failover, the members of the lost site are listed as standbys, although they may never run in the new cluster.
    const isLost = listed?.isStandby === true && ![...tracker.members].includes(listed.id);
    const found = isLost ? undefined : listed;
    if (found === undefined && !isOfLeader) return;
    if (found?.id === directory.homeMember && this.#hasLogged) return;
    this.#hasLogged = true;
    this.#firstFound ??= found?.id;
    directory.homeMember = found?.id;
    directory.isHomeReplaced = found?.id !== this.#firstFound;
    if (found !== undefined)
      return this.logger.info("found the home member", { member: found.name, homeMember: found.id });
    this.logger.warn("the home member is missing from the cluster: Status describes the leader meanwhile", {
      homeMember: this.options.homeMember,
      remedy: "If it is gone for good or has a new id, give --home-member the name of a member.",
    });
  }

  #find(members: readonly NodeMember[]): NodeMember | undefined {
    const { homeMember, listenClientUrls, advertiseClientUrls } = this.options;
    const byId = members.find(({ id }) => id === homeIdOf(homeMember));
    // A member has no name before its first start.
    if (byId !== undefined && byId.name !== "") this.#name = byId.name;
    // The default is the address of another gateway on this machine, unless this one listens on that port.
    const hasDefaultPort = listenClientUrls.some((url) =>
      url.endsWith(`:${new URL(DEFAULT_CLIENT_URL).port}`),
    );
    const advertised = advertiseClientUrls.filter((url) => url !== DEFAULT_CLIENT_URL || hasDefaultPort);
    const withUrl = (urls: readonly string[]): NodeMember | undefined =>
      this.#oneOf(members.filter(({ clientUrls }) => clientUrls.some((url) => urls.includes(url))));
    return (
      byId ??
      this.#oneOf(members.filter(({ name }) => name === this.#name)) ??
      withUrl(advertised) ??
      withUrl(listenClientUrls)
    );
  }

  #oneOf(candidates: readonly NodeMember[]): NodeMember | undefined {
    if (candidates.length === 1) return candidates[0];
    return candidates.find(({ id }) => id === this.routing.directory.homeMember);
  }
}

import { setAlignedInterval, parseHexId, type Clock, type Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { Subscription } from "@quorate/transport";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import type { MemberId } from "./leader-view";
import { NODE_TIMEOUT_MS } from "./node-queries";
import type { Routing } from "./routing";

export interface HomeMemberResolverOptions {
  /** The name or id of the home member. A value such as `a1` can be both, and then the id wins. */
  readonly homeMember: string;
  readonly listenClientUrls: readonly string[];
  readonly advertiseClientUrls: readonly string[];
}

/** The default of a gateway's `--listen-client-urls` and `--advertise-client-urls`. */
export const DEFAULT_CLIENT_URL = "http://127.0.0.1:2379";
const CHECK_MS = 1000;

/** Parses `--home-member` as a member id. Returns `undefined` if it can only be a name. */
export function parseHomeMemberId(value: string): MemberId | undefined {
  return /^[0-9a-f]{1,16}$/i.test(value) ? (parseHexId(value) as MemberId) : undefined;
}

/**
 * Keeps the home member of a separate gateway up to date. A raft-node that heals gets a new id, but keeps its
 * name and its client URLs. If no member matches, the gateway has no home member and responds for the whole
 * cluster until one does.
 *
 * A member that is only down stays the home member, so that monitoring notices it by Status.
 */
export class HomeMemberResolver implements Disposable {
  readonly #timer: Timer;
  readonly #leaderChanges: Subscription;
  /** The configured name, or that of the member with the configured id. */
  #name: string;
  #firstHomeMember: MemberId | undefined;
  #hasLogged = false;
  #appliedIndex = 0;
  #roundRobin = 0;

  constructor(
    private readonly options: HomeMemberResolverOptions,
    private readonly routing: Pick<Routing, "directory" | "queries" | "tracker">,
    clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn">,
  ) {
    this.#name = options.homeMember;
    this.#timer = setAlignedInterval(clock, CHECK_MS, () => this.#poll());
    this.#leaderChanges = routing.tracker.onChange(() => this.#poll());
    this.#poll();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#leaderChanges.unsubscribe();
  }

  #poll(): void {
    const { directory, queries, tracker } = this.routing;
    const { knownMembers } = directory;
    this.#roundRobin += 1;
    const target = tracker.leader?.member ?? knownMembers[this.#roundRobin % knownMembers.length];
    if (target === undefined) return;
    queries.status(target, NODE_TIMEOUT_MS, (status) => {
      if (status !== undefined && status.members.length > 0) this.#learn(status);
    });
  }

  #learn({ members, memberId, leader, appliedIndex }: NodeStatus): void {
    const { directory, tracker } = this.routing;
    const isFromLeader = memberId === leader;
    // A member that lags must not bring back an old id, nor take away a member that it doesn't know yet.
    if (!isFromLeader && appliedIndex < this.#appliedIndex) return;
    this.#appliedIndex = appliedIndex;
    const listed = this.#find(members);
    // After a failover, the members of the lost site are listed as standbys, although they may never run in
    // the new cluster.
    const isLost = listed?.isStandby === true && ![...tracker.members].includes(listed.id);
    const home = isLost ? undefined : listed;
    if (home === undefined && !isFromLeader) return;
    if (home?.id === directory.homeMember && this.#hasLogged) return;
    this.#hasLogged = true;
    this.#firstHomeMember ??= home?.id;
    directory.homeMember = home?.id;
    directory.isHomeReplaced = home?.id !== this.#firstHomeMember;
    if (home !== undefined)
      return this.logger.info("found the home member", { member: home.name, homeMember: home.id });
    this.logger.warn("the home member is missing from the cluster: Status describes the leader meanwhile", {
      homeMember: this.options.homeMember,
      remedy: "If it is gone for good or has a new id, give --home-member the name of a member.",
    });
  }

  #find(members: readonly NodeMember[]): NodeMember | undefined {
    const { homeMember, listenClientUrls, advertiseClientUrls } = this.options;
    const byId = members.find(({ id }) => id === parseHomeMemberId(homeMember));
    // A member has no name before its first start.
    if (byId !== undefined && byId.name !== "") this.#name = byId.name;
    // The default is the address of another gateway on this machine, unless this one listens on that port.
    const hasDefaultPort = listenClientUrls.some((url) =>
      url.endsWith(`:${new URL(DEFAULT_CLIENT_URL).port}`),
    );
    const advertised = advertiseClientUrls.filter((url) => url !== DEFAULT_CLIENT_URL || hasDefaultPort);
    const withUrl = (urls: readonly string[]): NodeMember | undefined =>
      this.#pickUnambiguous(members.filter(({ clientUrls }) => clientUrls.some((url) => urls.includes(url))));
    return (
      byId ??
      this.#pickUnambiguous(members.filter(({ name }) => name === this.#name)) ??
      withUrl(advertised) ??
      withUrl(listenClientUrls)
    );
  }

  #pickUnambiguous(candidates: readonly NodeMember[]): NodeMember | undefined {
    if (candidates.length === 1) return candidates[0];
    return candidates.find(({ id }) => id === this.routing.directory.homeMember);
  }
}

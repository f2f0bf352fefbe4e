import { setAlignedInterval, parseHexId, type Clock, type Timer } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import type { Subscription } from "@quorate/transport";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import type { MemberId } from "./leader-view";
import { NODE_TIMEOUT_MS } from "./node-queries";
import type { Routing } from "./routing";

export interface HomeMemberResolverOptions {
  /**
   * The name or hexadecimal id of the gateway's home member (the member whose id and status it reports). A
   * value such as `a1` could be either, and is then tried as an id first.
   */
  readonly homeMember: string;
  readonly listenClientUrls: readonly string[];
  readonly advertiseClientUrls: readonly string[];
}

/** The default of a gateway's `--listen-client-urls` and `--advertise-client-urls`. */
export const DEFAULT_CLIENT_URL = "http://127.0.0.1:2379";
const POLL_INTERVAL_MS = 1000;

/** Parses `--home-member` as a member id. Returns `undefined` if it can only be a name. */
export function parseHomeMemberId(value: string): MemberId | undefined {
  return /^[0-9a-f]{1,16}$/i.test(value) ? (parseHexId(value) as MemberId) : undefined;
}

/**
 * Keeps track of a standalone gateway's home member: the member whose id and status the gateway reports. A
 * raft-node that rejoins after losing its data gets a new id, but keeps its name and its client URLs. If no
 * member matches, the gateway has no home member and reports on the whole cluster until a member matches.
 *
 * A member that is merely down stays the home member, so that monitoring notices its failure through
 * `Status`.
 */
export class HomeMemberResolver implements Disposable {
  readonly #timer: Timer;
  readonly #leaderChangeSubscription: Subscription;
  /** The member name to look for: the configured name, or the name of the member with the configured id. */
  #homeMemberName: string;
  /** The first home member that was found. A different id later means that the member was replaced. */
  #firstHomeMember: MemberId | undefined;
  #hasLoggedHomeMember = false;
  /** The applied index of the last status whose member list was used. */
  #lastAppliedIndex = 0;
  #roundRobinIndex = 0;

  constructor(
    private readonly options: HomeMemberResolverOptions,
    private readonly routing: Pick<Routing, "directory" | "queries" | "tracker">,
    clock: Clock,
    private readonly logger: Pick<Logger, "info" | "warn">,
  ) {
    this.#homeMemberName = options.homeMember;
    this.#timer = setAlignedInterval(clock, POLL_INTERVAL_MS, () => this.#poll());
    this.#leaderChangeSubscription = routing.tracker.onChange(() => this.#poll());
    this.#poll();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#leaderChangeSubscription.unsubscribe();
  }

  #poll(): void {
    const { directory, queries, tracker } = this.routing;
    const { knownMembers } = directory;
    this.#roundRobinIndex += 1;
    const memberToAsk = tracker.leader?.member ?? knownMembers[this.#roundRobinIndex % knownMembers.length];
    if (memberToAsk === undefined) return;
    queries.status(memberToAsk, NODE_TIMEOUT_MS, (status) => {
      if (status !== undefined && status.members.length > 0) this.#updateHomeMember(status);
    });
  }

  #updateHomeMember({ members, memberId, leader, appliedIndex }: NodeStatus): void {
    const { directory, tracker } = this.routing;
    const isFromLeader = memberId === leader;
    // Ignore the member list of a lagging follower. It could bring back an old id, or lack a member that was
    // added recently.
    if (!isFromLeader && appliedIndex < this.#lastAppliedIndex) return;
    this.#lastAppliedIndex = appliedIndex;
    const matchingMember = this.#findMatchingMember(members);
    // After a site failover, the members of the lost site are still listed as standbys, although they may
    // never run again. Ignore such a member unless it has shown that it runs, by publishing a notice of who
    // leads.
    const isInLostSite =
      matchingMember?.isStandby === true && ![...tracker.members].includes(matchingMember.id);
    const homeMember = isInLostSite ? undefined : matchingMember;
    if (homeMember === undefined && !isFromLeader) return;
    if (homeMember?.id === directory.homeMember && this.#hasLoggedHomeMember) return;
    this.#hasLoggedHomeMember = true;
    this.#firstHomeMember ??= homeMember?.id;
    directory.homeMember = homeMember?.id;
    directory.isHomeReplaced = homeMember?.id !== this.#firstHomeMember;
    if (homeMember !== undefined)
      return this.logger.info("found the home member", {
        member: homeMember.name,
        homeMember: homeMember.id,
      });
    this.logger.warn("the home member is missing from the cluster: Status describes the leader meanwhile", {
      homeMember: this.options.homeMember,
      remedy: "If it is gone for good or has a new id, give --home-member the name of a member.",
    });
  }

  #findMatchingMember(members: readonly NodeMember[]): NodeMember | undefined {
    const { homeMember, listenClientUrls, advertiseClientUrls } = this.options;
    const memberWithId = members.find(({ id }) => id === parseHomeMemberId(homeMember));
    // A member has no name before its first start.
    if (memberWithId !== undefined && memberWithId.name !== "") this.#homeMemberName = memberWithId.name;
    // Match by the default advertised URL only if this gateway listens on the default port. Otherwise that
    // URL belongs to another gateway on this machine.
    const hasDefaultPort = listenClientUrls.some((url) =>
      url.endsWith(`:${new URL(DEFAULT_CLIENT_URL).port}`),
    );
    const advertisedUrls = advertiseClientUrls.filter((url) => url !== DEFAULT_CLIENT_URL || hasDefaultPort);
    const findMemberByUrl = (urls: readonly string[]): NodeMember | undefined =>
      this.#pickUnambiguous(members.filter(({ clientUrls }) => clientUrls.some((url) => urls.includes(url))));
    return (
      memberWithId ??
      this.#pickUnambiguous(members.filter(({ name }) => name === this.#homeMemberName)) ??
      findMemberByUrl(advertisedUrls) ??
      findMemberByUrl(listenClientUrls)
    );
  }

  #pickUnambiguous(candidates: readonly NodeMember[]): NodeMember | undefined {
    if (candidates.length === 1) return candidates[0];
    return candidates.find(({ id }) => id === this.routing.directory.homeMember);
  }
}

import type { Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode, wireId } from "@quorate/protocol";
import { decodeSiteResult, type SiteChangeRequest, type NodeStatus } from "@quorate/wire";
import type { ApiMethod } from "../../call/api-method";
import { definiteFailure, unknownOutcome } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { MemberId } from "../../routing/leader-view";
import { NODE_TIMEOUT_MS } from "../../routing/node-queries";
import type { Routing } from "../../routing/routing";
import type { ApiCalls } from "../api-calls";

const { SiteRequest, SiteResponse } = quorate.api.v1;

/** Forwards a site switchover to the leader, and a site failover to a surviving member. */
export class SiteApi {
  constructor(
    private readonly options: { readonly requestTimeoutMs: number },
    private readonly calls: ApiCalls,
    private readonly routing: Pick<Routing, "leaderRequests" | "queries" | "directory">,
    private readonly clock: Clock,
  ) {}

  readonly switch: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const deadline = this.clock.now() + Math.min(context.timeoutMs, this.options.requestTimeoutMs);
      this.routing.leaderRequests.send(
        { operation: parseSiteRequest(bytes, false), skipHealthCheck: false },
        { deadline },
        (outcome) => done(outcome.kind === "failed" ? outcome : toSiteOutcome(outcome.bytes)),
      );
    });

  readonly failover: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const siteRequest = parseSiteRequest(bytes, true);
      const noMemberFailure = {
        kind: "failed",
        failure: definiteFailure(
          "site-refused",
          "no member with whole data answers. Run `quorate recover` on the machine of a member that has its data",
        ),
      } as const;
      this.#findMostUpToDate((member) => {
        if (member === undefined) return done(noMemberFailure);
        this.routing.queries.failover(member, siteRequest, this.options.requestTimeoutMs, (response) => {
          if (response === undefined) return done(TIMED_OUT);
          const [result] = response !== "absent" && response.kind === "results" ? response.results : [];
          done(result?.ok === true ? toSiteOutcome(result.bytes) : noMemberFailure);
        });
      });
    });

  /**
   * Finds the member with the highest applied index. A lagging member may have an outdated member list, and
   * so not know the members that have the newest writes.
   */
  #findMostUpToDate(done: (member: MemberId | undefined) => void): void {
    const { directory, queries } = this.routing;
    const members = directory.knownMembers;
    let pendingCount = members.length;
    let mostUpToDate: NodeStatus | undefined;
    if (pendingCount === 0) return done(undefined);
    for (const member of members)
      queries.status(member, NODE_TIMEOUT_MS, (status) => {
        if (status !== undefined && (mostUpToDate === undefined || isMoreUpToDate(status, mostUpToDate)))
          mostUpToDate = status;
        pendingCount -= 1;
        if (pendingCount === 0) done(mostUpToDate?.memberId);
      });
  }
}

const TIMED_OUT: CallOutcome = { kind: "failed", failure: unknownOutcome("timeout") };

/**
 * Returns true if the first member has a higher applied index than the second. A member that is repairing its
 * log always ranks last, because it normally refuses a failover request. The exception is a member that took
 * part in an earlier failover, if the member that supplied the data for that failover is lost.
 */
function isMoreUpToDate(status: NodeStatus, other: NodeStatus): boolean {
  return (Number(other.repairing) - Number(status.repairing) || status.appliedIndex - other.appliedIndex) > 0;
}

function parseSiteRequest(bytes: Uint8Array, isFailover: boolean): SiteChangeRequest {
  const { site, dryRun, source } = decodeMessage("SiteRequest", SiteRequest, bytes);
  return { kind: "site", isFailover, site, dryRun, source };
}

function toSiteOutcome(bytes: Uint8Array): CallOutcome {
  const result = tryDecode(decodeSiteResult, bytes);
  if (result === undefined) return TIMED_OUT;
  if ("refusal" in result)
    return { kind: "failed", failure: definiteFailure("site-refused", result.refusal) };
  const { voters, notes, clusterId } = result;
  return {
    kind: "ok",
    bytes: SiteResponse.encode({
      ...result,
      voters: [...voters],
      notes: [...notes],
      clusterId: wireId(clusterId),
    }).finish(),
  };
}

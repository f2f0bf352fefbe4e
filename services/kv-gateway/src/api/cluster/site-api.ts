import type { Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode, wireId } from "@quorate/protocol";
import { decodeSiteResult, type SiteOrder, type NodeStatus } from "@quorate/wire";
import type { ApiMethod } from "../../call/api-method";
import { definite, unknownOutcome } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { MemberId } from "../../routing/leader-view";
import { NODE_ANSWER_MS } from "../../routing/node-queries";
import type { Routing } from "../../routing/routing";
import type { ApiCalls } from "../api-calls";

const { SiteRequest, SiteResponse } = quorate.api.v1;

/** Passes a switch to the leader, and a failover to a member that is left. */
export class SiteApi {
  constructor(
    private readonly options: { readonly requestTimeoutMs: number },
    private readonly calls: ApiCalls,
    private readonly routing: Pick<Routing, "leaderRequests" | "queries" | "directory">,
    private readonly clock: Clock,
  ) {}

  readonly switch: ApiMethod = (bytes, context, done) =>
    this.calls.checked(context, done, () => {
      const deadline = this.clock.now() + Math.min(context.timeoutMs, this.options.requestTimeoutMs);
      this.routing.leaderRequests.send(
        { order: orderOf(bytes, false), skipHealthCheck: false },
        { deadline },
        (outcome) => done(outcome.kind === "failed" ? outcome : outcomeOf(outcome.bytes)),
      );
    });

  readonly failover: ApiMethod = (bytes, context, done) =>
    this.calls.checked(context, done, () => {
      const order = orderOf(bytes, true);
      const unserved = {
        kind: "failed",
        failure: definite(
          "site-refused",
          "no member with whole data answers. Run `quorate recover` on the machine of a member that has its data",
        ),
      } as const;
      this.#findMember((member) => {
        if (member === undefined) return done(unserved);
        this.routing.queries.failover(member, order, this.options.requestTimeoutMs, (answer) => {
          if (answer === undefined) return done(UNANSWERED);
          const [result] = answer !== "absent" && answer.kind === "results" ? answer.results : [];
          done(result?.ok === true ? outcomeOf(result.bytes) : unserved);
        });
      });
    });

  /** Takes the member that has applied most. One that lags may not know the members that have the newest writes. */
  #findMember(found: (member: MemberId | undefined) => void): void {
    const { directory, queries } = this.routing;
    const members = directory.heardOf;
    let awaited = members.length;
    let fullest: NodeStatus | undefined;
    if (awaited === 0) return found(undefined);
    for (const member of members)
      queries.status(member, NODE_ANSWER_MS, (status) => {
        if (status !== undefined && (fullest === undefined || isFuller(status, fullest))) fullest = status;
        if ((awaited -= 1) === 0) found(fullest?.memberId);
      });
  }
}

const UNANSWERED: CallOutcome = { kind: "failed", failure: unknownOutcome("timeout") };

/** A member in repair mode comes last. It answers only if it has followed a failover whose source is lost. */
function isFuller(one: NodeStatus, other: NodeStatus): boolean {
  return (Number(other.repairing) - Number(one.repairing) || one.appliedIndex - other.appliedIndex) > 0;
}

function orderOf(bytes: Uint8Array, isFailover: boolean): SiteOrder {
  const { site, dryRun, source } = decodeMessage("SiteRequest", SiteRequest, bytes);
  return { kind: "site", isFailover, site, dryRun, source };
}

function outcomeOf(bytes: Uint8Array): CallOutcome {
  const result = tryDecode(decodeSiteResult, bytes);
  if (result === undefined) return UNANSWERED;
  if ("refusal" in result) return { kind: "failed", failure: definite("site-refused", result.refusal) };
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

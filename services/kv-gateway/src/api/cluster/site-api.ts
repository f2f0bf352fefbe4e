import type { Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode, wireId } from "@quorate/protocol";
import { decodeSiteResult, type SiteOrder } from "@quorate/wire";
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
        failure: definite("site-refused", "no member that can fail over answers"),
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

  /** Takes the first member that answers with data. An order that got no answer can't be sent to the next member, because it may have begun. */
  #findMember(found: (member: MemberId | undefined) => void): void {
    const { directory, queries } = this.routing;
    const members = directory.all;
    let awaited = members.length;
    if (awaited === 0) return found(undefined);
    for (const member of members)
      queries.status(member, NODE_ANSWER_MS, (status) => {
        if (awaited === 0) return;
        const hasData = status !== undefined && status.members.length > 0 && !status.repairing;
        awaited = hasData ? 0 : awaited - 1;
        if (awaited === 0) found(hasData ? member : undefined);
      });
  }
}

const UNANSWERED: CallOutcome = { kind: "failed", failure: unknownOutcome("timeout") };

function orderOf(bytes: Uint8Array, isFailover: boolean): SiteOrder {
  const { site, dryRun } = decodeMessage("SiteRequest", SiteRequest, bytes);
  return { kind: "site", isFailover, site, dryRun };
}

function outcomeOf(bytes: Uint8Array): CallOutcome {
  const result = tryDecode(decodeSiteResult, bytes);
  if (result === undefined) return UNANSWERED;
  if ("refusal" in result) return { kind: "failed", failure: definite("site-refused", result.refusal) };
  const { site, voters, notes, clusterId } = result;
  return {
    kind: "ok",
    bytes: SiteResponse.encode({
      site,
      voters: [...voters],
      notes: [...notes],
      clusterId: wireId(clusterId),
    }).finish(),
  };
}

import { equalBytes, utf8 } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { hasVote } from "@quorate/quorum";
import type { Abandonable, ApiMethod } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import { NODE_TIMEOUT_MS, type NodeQueries } from "../../routing/node-queries";

/** The request of `etcdctl endpoint health`. */
const PROBE = Uint8Array.from(etcdserverpb.RangeRequest.encode({ key: utf8("health") }).finish());

/**
 * Fails `etcdctl endpoint health` at a learner, as etcd does, so that a rolling update waits until the
 * learner is a voter. Other requests are served.
 *
 * @param range Must include the check of the caller's permissions. That check must not come before this one,
 *   because the probe counts "permission denied" as healthy.
 */
export function refusingProbeAtLearner(
  range: ApiMethod,
  {
    queries,
    directory,
  }: {
    readonly queries: Pick<NodeQueries, "status">;
    readonly directory: Pick<MemberDirectory, "homeMember" | "isLearner">;
  },
): ApiMethod {
  /** The home member, once it is known to have a vote. */
  let voter: MemberId | undefined;
  return (request, context, done) => {
    const { homeMember } = directory;
    if (homeMember === undefined || !equalBytes(request, PROBE)) return range(request, context, done);
    // Only a site switchover makes a voter a learner again.
    if (directory.isLearner(homeMember)) voter = undefined;
    if (voter === homeMember) return range(request, context, done);
    let call: Abandonable | undefined;
    let isAbandoned = false;
    // The member directory may be seconds old, and mistakes a learner that has just started for a voter.
    queries.status(homeMember, NODE_TIMEOUT_MS, (status) => {
      if (status?.members.some((member) => member.id === homeMember && hasVote(member)) === true)
        voter = homeMember;
      if (isAbandoned) return;
      if (voter === homeMember || (status === undefined && !directory.isLearner(homeMember)))
        call = range(PROBE, context, done);
      else done({ kind: "failed", failure: definiteFailure("at-learner") });
    });
    return {
      abandon: (): void => {
        isAbandoned = true;
        call?.abandon();
      },
    };
  };
}

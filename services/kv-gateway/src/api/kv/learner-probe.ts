import { equalBytes, utf8 } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { hasVote } from "@quorate/quorum";
import type { Abandonable, ApiMethod } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import { NODE_TIMEOUT_MS, type NodeQueries } from "../../routing/node-queries";

/** The request of `etcdctl endpoint health`. */
const HEALTH_PROBE_REQUEST = Uint8Array.from(
  etcdserverpb.RangeRequest.encode({ key: utf8("health") }).finish(),
);

/**
 * Wraps the Range method so that `etcdctl endpoint health` fails at a learner, as in etcd. A rolling update
 * then waits until the learner is a voter. All other requests are served.
 *
 * @param range The Range method, including its permission check. The permission check must run after the
 *   learner check, because etcdctl counts "permission denied" as healthy.
 */
export function withLearnerHealthCheck(
  range: ApiMethod,
  {
    queries,
    directory,
  }: {
    readonly queries: Pick<NodeQueries, "status">;
    readonly directory: Pick<MemberDirectory, "homeMember" | "isLearner">;
  },
): ApiMethod {
  /**
   * The gateway's home member (the member whose id and status it reports), once that member is confirmed to
   * be a voter.
   */
  let confirmedVoter: MemberId | undefined;
  return (request, context, done) => {
    const { homeMember } = directory;
    if (homeMember === undefined || !equalBytes(request, HEALTH_PROBE_REQUEST))
      return range(request, context, done);
    // Forget the confirmation if the member is a learner again, which happens only in a switchover between
    // sites.
    if (directory.isLearner(homeMember)) confirmedVoter = undefined;
    if (confirmedVoter === homeMember) return range(request, context, done);
    let rangeCall: Abandonable | undefined;
    let isAbandoned = false;
    // Ask the member itself. The gateway's cached member list may be seconds old, and may mistake a newly
    // started learner for a voter.
    queries.status(homeMember, NODE_TIMEOUT_MS, (status) => {
      if (status?.members.some((member) => member.id === homeMember && hasVote(member)) === true)
        confirmedVoter = homeMember;
      if (isAbandoned) return;
      if (confirmedVoter === homeMember || (status === undefined && !directory.isLearner(homeMember)))
        rangeCall = range(HEALTH_PROBE_REQUEST, context, done);
      else done({ kind: "failed", failure: definiteFailure("at-learner") });
    });
    return {
      abandon: (): void => {
        isAbandoned = true;
        rangeCall?.abandon();
      },
    };
  };
}

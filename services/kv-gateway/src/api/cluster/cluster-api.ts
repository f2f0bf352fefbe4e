import type { Clock } from "@quorate/base";
import { etcdserverpb, wireId } from "@quorate/protocol";
import { isLearnerRole } from "@quorate/quorum";
import type { NodeStatus, NodeMember } from "@quorate/wire";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import { type NodeQueries, NODE_TIMEOUT_MS } from "../../routing/node-queries";
import type { CallOutcome } from "../../call/routed-call";
import { type ApiMethod, fail } from "../../call/api-method";
import { checkDecodable, failIfNoLeader } from "../api-calls";

export interface ClusterApiOptions extends MemberListOptions {
  /** The maximum duration of a call, in milliseconds. */
  readonly requestTimeoutMs: number;
}

/** Implements etcd's `Cluster.MemberList`. */
export class ClusterApi {
  constructor(
    private readonly options: ClusterApiOptions,
    private readonly queries: NodeQueries,
    private readonly directory: MemberDirectory,
    private readonly tracker: LeaderTracker,
    private readonly clock: Clock,
  ) {}

  /**
   * Returns the member list. With `linearizable`, a quorum confirms the list. Otherwise the list is one
   * member's local view.
   */
  readonly memberList: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.MemberListRequest, request, done)) return undefined;
    if (failIfNoLeader(context, this.tracker, done)) return undefined;
    const { linearizable } = etcdserverpb.MemberListRequest.decode(request);
    const { requestTimeoutMs } = this.options;
    const { homeMember } = this.directory;
    const deadline = this.clock.now() + Math.min(context.timeoutMs, requestTimeoutMs);
    // The gateway's home member (the member whose id it reports) is asked first. For a non-linearizable list,
    // which many clients request, the leader is asked next, because the leader knows every acknowledged
    // change.
    const otherMembers = (linearizable ? this.directory.voters : this.directory.leaderFirst).filter(
      (member) => member !== homeMember,
    );
    const candidates = homeMember === undefined ? otherMembers : [homeMember, ...otherMembers];
    this.#queryNextCandidate({ candidates, attempt: 0, deadline, linearizable }, done);
    return undefined;
  };

  #queryNextCandidate(queryState: MemberListQueryState, done: (outcome: CallOutcome) => void): void {
    const remainingMs = queryState.deadline - this.clock.now();
    const member = queryState.candidates[queryState.attempt % Math.max(1, queryState.candidates.length)];
    if (remainingMs <= 0 || member === undefined) return fail(done, "timeout");
    const timeoutMs = Math.max(1, Math.min(remainingMs, NODE_TIMEOUT_MS));
    // After all candidates have been tried once, the next attempt is delayed, so that immediate refusals
    // don't cause a busy loop.
    const nextQueryState = { ...queryState, attempt: queryState.attempt + 1 };
    const pauseMs =
      nextQueryState.attempt % queryState.candidates.length === 0 ? Math.min(200, remainingMs) : 0;
    const tryNext = (): void =>
      void this.clock.setTimer(pauseMs, () => this.#queryNextCandidate(nextQueryState, done));
    const queryStatus = (): void =>
      this.queries.status(member, timeoutMs, (status) => {
        // Tries the next member if this member didn't respond, or has just started and doesn't know the
        // member list yet.
        if (status === undefined || status.members.length === 0) tryNext();
        else done({ kind: "ok", bytes: this.#encodeMemberList(status) });
      });
    // For a linearizable list, a read barrier first makes the member apply all acknowledged changes.
    if (!queryState.linearizable) queryStatus();
    else
      this.queries.readBarrier(member, timeoutMs, (isConfirmedByQuorum) =>
        isConfirmedByQuorum ? queryStatus() : tryNext(),
      );
  }

  #encodeMemberList(status: NodeStatus): Uint8Array {
    const members = memberMessages(status.members, this.directory.homeMember, this.options);
    return etcdserverpb.MemberListResponse.encode({ header: toResponseHeader(status), members }).finish();
  }
}

interface MemberListQueryState {
  /** The members to ask for the list, in the order in which they are tried. */
  readonly candidates: readonly MemberId[];
  readonly attempt: number;
  readonly deadline: number;
  readonly linearizable: boolean;
}

/** Returns a response header without a revision, as in etcd's responses that aren't about keys. */
function toResponseHeader({
  clusterId,
  memberId,
  term,
}: NodeStatus): etcdserverpb.ResponseHeader.$Properties {
  return { clusterId: wireId(clusterId), memberId: wireId(memberId), raftTerm: term };
}

export interface MemberListOptions {
  /**
   * The client URLs to report for the gateway's home member (the member whose id it reports), if that member
   * has published no client URLs.
   */
  readonly advertiseClientUrls: readonly string[];
}

/** Converts the members to etcd's `Member` messages, sorted by id as in etcd. */
export function memberMessages(
  members: readonly NodeMember[],
  homeMember: MemberId | undefined,
  options: MemberListOptions,
): etcdserverpb.Member.$Properties[] {
  return [...members]
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map((member) => memberMessage(member, homeMember, options));
}

function memberMessage(
  { id, name, peerUrls, clientUrls, role }: NodeMember,
  homeMember: MemberId | undefined,
  { advertiseClientUrls }: MemberListOptions,
): etcdserverpb.Member.$Properties {
  return {
    ID: wireId(id),
    name,
    peerURLs: [...peerUrls],
    clientURLs: id === homeMember && clientUrls.length === 0 ? [...advertiseClientUrls] : [...clientUrls],
    isLearner: isLearnerRole(role),
  };
}

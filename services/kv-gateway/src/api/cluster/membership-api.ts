import type { Clock } from "@quorate/base";
import {
  decodeMessage,
  etcdserverpb,
  tryDecode,
  unsignedId,
  wireId,
  type WireInt64,
} from "@quorate/protocol";
import { roleOfLearnerFlag } from "@quorate/quorum";
import type { MembershipChange } from "@quorate/state-machine";
import { decodeMembershipResult } from "@quorate/wire";
import type { LeaderRequests, RequestLimits } from "../../routing/leader-requests";
import type { MemberId } from "../../routing/leader-view";
import type { ApiCalls } from "../api-calls";
import type { ResponseCallback, Abandonable, ApiMethod, CallContext } from "../../call/api-method";
import { unknownOutcome } from "../../call/request-failure";
import type { MemberDirectory } from "../../routing/member-directory";
import { memberMessages, type MemberListOptions } from "./cluster-api";

export interface MembershipApiOptions extends MemberListOptions {
  /** The maximum number of learners in a cluster. */
  readonly maxLearners: number;
  /**
   * If false, members can be added and removed even if the cluster would lose quorum, as in etcd. A learner
   * must always have caught up before it is promoted.
   */
  readonly strictReconfigCheck: boolean;
  /** The maximum duration of a call, in milliseconds. */
  readonly requestTimeoutMs: number;
}

/** The fields that all responses to membership changes have. */
interface MembershipChangeResponse {
  readonly header: etcdserverpb.ResponseHeader.$Properties;
  readonly members: etcdserverpb.Member.$Properties[];
}

/** Changes the members of the cluster and transfers the leadership. */
export class MembershipApi {
  constructor(
    private readonly options: MembershipApiOptions,
    private readonly calls: ApiCalls,
    private readonly leaderRequests: LeaderRequests,
    private readonly directory: Pick<MemberDirectory, "homeMember">,
    private readonly clock: Clock,
    /** Returns a random non-zero 64-bit id. */
    private readonly randomId: () => bigint,
  ) {}

  /**
   * Adds a member with a random id. etcd derives the id from the peer URLs and the time, which is effectively
   * random too.
   */
  readonly memberAdd: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { isLearner, peerURLs } = decodeMessage("MemberAddRequest", etcdserverpb.MemberAddRequest, bytes);
      const peerUrls = checkedPeerUrls(peerURLs);
      if (peerUrls === undefined) return "bad-member-urls";
      const member = { id: this.randomId() as MemberId, name: "", peerUrls, clientUrls: [] };
      return this.#proposeChange(
        { kind: "add", member, role: roleOfLearnerFlag(isLearner), learnersMax: this.options.maxLearners },
        context,
        done,
        ({ header, members }) =>
          etcdserverpb.MemberAddResponse.encode({
            header,
            member: { ID: wireId(member.id), peerURLs: peerUrls, isLearner },
            members,
          }).finish(),
      );
    });

  readonly memberRemove: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { ID } = decodeMessage("MemberRemoveRequest", etcdserverpb.MemberRemoveRequest, bytes);
      return this.#proposeChange({ kind: "remove", id: toMemberId(ID) }, context, done, (response) =>
        etcdserverpb.MemberRemoveResponse.encode(response).finish(),
      );
    });

  /** Updates a member's peer URLs. As in etcd, the URLs aren't validated. */
  readonly memberUpdate: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { ID, peerURLs } = decodeMessage("MemberUpdateRequest", etcdserverpb.MemberUpdateRequest, bytes);
      return this.#proposeChange(
        { kind: "update", id: toMemberId(ID), peerUrls: [...peerURLs] },
        context,
        done,
        (response) => etcdserverpb.MemberUpdateResponse.encode(response).finish(),
      );
    });

  readonly memberPromote: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { ID } = decodeMessage("MemberPromoteRequest", etcdserverpb.MemberPromoteRequest, bytes);
      return this.#proposeChange({ kind: "promote", id: toMemberId(ID) }, context, done, (response) =>
        etcdserverpb.MemberPromoteResponse.encode(response).finish(),
      );
    });

  /**
   * Transfers the leadership. As in etcd, the call must go to the leader. So a gateway that has a home member
   * (the member that it stands for) refuses the call unless that member is the leader.
   */
  readonly moveLeader: ApiMethod = (bytes, context, done) => {
    const { homeMember } = this.directory;
    const requestLimits = this.#requestLimits(context);
    const limitsWithRequiredLeader =
      homeMember === undefined ? requestLimits : { ...requestLimits, requiredLeader: homeMember };
    return this.#moveLeader(bytes, limitsWithRequiredLeader, context, done);
  };

  /**
   * Transfers the leadership like `moveLeader`, but works on every gateway. This is for callers that can't
   * choose their gateway.
   */
  readonly moveLeaderFromAnywhere: ApiMethod = (bytes, context, done) =>
    this.#moveLeader(bytes, this.#requestLimits(context), context, done);

  #moveLeader(
    bytes: Uint8Array,
    limits: RequestLimits,
    context: CallContext,
    done: ResponseCallback,
  ): Abandonable | undefined {
    return this.calls.runChecked(context, done, () => {
      const { targetID } = decodeMessage("MoveLeaderRequest", etcdserverpb.MoveLeaderRequest, bytes);
      this.leaderRequests.send(
        { operation: { kind: "move-leader", to: toMemberId(targetID) }, skipHealthCheck: false },
        limits,
        (outcome) => {
          if (outcome.kind === "failed") return done(outcome);
          done({ kind: "ok", bytes: etcdserverpb.MoveLeaderResponse.encode({}).finish() });
        },
      );
    });
  }

  #proposeChange(
    change: MembershipChange,
    context: CallContext,
    done: ResponseCallback,
    encode: (response: MembershipChangeResponse) => Uint8Array,
  ): void {
    const request = { changeId: this.randomId(), change };
    const skipHealthCheck =
      !this.options.strictReconfigCheck && (change.kind === "add" || change.kind === "remove");
    this.leaderRequests.send(
      { operation: { kind: "change", request }, skipHealthCheck },
      this.#requestLimits(context),
      (outcome) => {
        if (outcome.kind === "failed") return done(outcome);
        const response = this.#toChangeResponse(outcome.bytes, outcome.responder);
        // The change took effect, but the leader's response can't be decoded. So the outcome is reported as
        // unknown.
        if (response === undefined) return done({ kind: "failed", failure: unknownOutcome("timeout") });
        done({ kind: "ok", bytes: encode(response) });
      },
    );
  }

  #toChangeResponse(bytes: Uint8Array, responder: MemberId): MembershipChangeResponse | undefined {
    const result = tryDecode(decodeMembershipResult, bytes);
    if (result === undefined) return undefined;
    const { clusterId, raftTerm, members } = result;
    const memberId = this.directory.homeMember ?? responder;
    // No revision, as in etcd's responses that aren't about keys.
    const header = { clusterId: wireId(clusterId), memberId: wireId(memberId), raftTerm };
    return { header, members: memberMessages(members, this.directory.homeMember, this.options) };
  }

  #requestLimits({ timeoutMs }: CallContext): RequestLimits {
    return { deadline: this.clock.now() + Math.min(timeoutMs, this.options.requestTimeoutMs) };
  }
}

function toMemberId(id: WireInt64): MemberId {
  return unsignedId(id) as MemberId;
}

/**
 * Validates the peer URLs of a new member. As in etcd, a peer URL is `http://HOST:PORT` or
 * `https://HOST:PORT` without a path, or a Unix socket. A NATS broker's URL is allowed too, because members
 * without peer URLs report their broker's URL instead. Nothing connects to these URLs.
 *
 * @returns The URLs sorted as in etcd, or `undefined` if any URL is invalid.
 */
export function checkedPeerUrls(urls: readonly string[]): string[] | undefined {
  const trimmed = urls.map((url) => url.trim());
  return trimmed.length > 0 && trimmed.every(isPeerUrl) ? trimmed.sort() : undefined;
}

function isPeerUrl(url: string): boolean {
  // The `URL` class can't be used for this check, because it removes default ports and adds a path.
  if (/^unixs?:\/\//.test(url)) return true;
  const hostAndPortMatch =
    /^(?:https?|nats|tls):\/\/(?:[^\s/?#@]*@)?(\[[0-9a-fA-F:.]*(?:%[\w.%:-]*)?(?<!\[)\]|[^\s/?#:@[\]]*):([^\s/?#:]*)(?:[?#].*)?$/.exec(
      url,
    );
  return hostAndPortMatch !== null && /^\d*$/.test(hostAndPortMatch[2]!);
}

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
  /** The most learners that a cluster may have. */
  readonly maxLearners: number;
  /**
   * If false, members can be added and removed even if the cluster would lose quorum, as in etcd. A learner
   * must always have caught up before it is promoted.
   */
  readonly strictReconfigCheck: boolean;
  /** The longest a call may take, in milliseconds. */
  readonly requestTimeoutMs: number;
}

/** The fields that all responses to membership changes have. */
interface ChangeResponse {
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
    /** Returns 64 random bits, never all of them 0. */
    private readonly randomId: () => bigint,
  ) {}

  /**
   * The new member's id is random. etcd derives it from the peer URLs and the time, which is as good as
   * random.
   */
  readonly memberAdd: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { isLearner, peerURLs } = decodeMessage("MemberAddRequest", etcdserverpb.MemberAddRequest, bytes);
      const peerUrls = checkedPeerUrls(peerURLs);
      if (peerUrls === undefined) return "bad-member-urls";
      const member = { id: this.randomId() as MemberId, name: "", peerUrls, clientUrls: [] };
      return this.#change(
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
      return this.#change({ kind: "remove", id: toMemberId(ID) }, context, done, (response) =>
        etcdserverpb.MemberRemoveResponse.encode(response).finish(),
      );
    });

  /** The URLs aren't validated, as in etcd. */
  readonly memberUpdate: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { ID, peerURLs } = decodeMessage("MemberUpdateRequest", etcdserverpb.MemberUpdateRequest, bytes);
      return this.#change(
        { kind: "update", id: toMemberId(ID), peerUrls: [...peerURLs] },
        context,
        done,
        (response) => etcdserverpb.MemberUpdateResponse.encode(response).finish(),
      );
    });

  readonly memberPromote: ApiMethod = (bytes, context, done) =>
    this.calls.runChecked(context, done, () => {
      const { ID } = decodeMessage("MemberPromoteRequest", etcdserverpb.MemberPromoteRequest, bytes);
      return this.#change({ kind: "promote", id: toMemberId(ID) }, context, done, (response) =>
        etcdserverpb.MemberPromoteResponse.encode(response).finish(),
      );
    });

  /** As in etcd, a gateway that represents a member refuses the call unless that member leads. */
  readonly moveLeader: ApiMethod = (bytes, context, done) => {
    const { homeMember } = this.directory;
    const limits = this.#requestLimits(context);
    const homeOnlyLimits = homeMember === undefined ? limits : { ...limits, requiredLeader: homeMember };
    return this.#moveLeader(bytes, homeOnlyLimits, context, done);
  };

  /** Works on every gateway, for callers that can't choose one. */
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

  #change(
    change: MembershipChange,
    context: CallContext,
    done: ResponseCallback,
    encode: (response: ChangeResponse) => Uint8Array,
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
        // The change took effect, but the response can't be read.
        if (response === undefined) return done({ kind: "failed", failure: unknownOutcome("timeout") });
        done({ kind: "ok", bytes: encode(response) });
      },
    );
  }

  #toChangeResponse(bytes: Uint8Array, responder: MemberId): ChangeResponse | undefined {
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
 * Validates the peer URLs of a new member. As in etcd they are `http://HOST:PORT` or `https://HOST:PORT`
 * without a path, or a Unix socket. The address of a broker is allowed too, since members without peer URLs
 * report it. Nothing connects to these URLs.
 *
 * @returns The URLs sorted as in etcd, or `undefined` if one is invalid.
 */
export function checkedPeerUrls(urls: readonly string[]): string[] | undefined {
  const trimmed = urls.map((url) => url.trim());
  return trimmed.length > 0 && trimmed.every(isPeerUrl) ? trimmed.sort() : undefined;
}

function isPeerUrl(url: string): boolean {
  // `URL` is no help here: it removes default ports and adds a path.
  if (/^unixs?:\/\//.test(url)) return true;
  const host =
    /^(?:https?|nats|tls):\/\/(?:[^\s/?#@]*@)?(\[[0-9a-fA-F:.]*(?:%[\w.%:-]*)?(?<!\[)\]|[^\s/?#:@[\]]*):([^\s/?#:]*)(?:[?#].*)?$/.exec(
      url,
    );
  return host !== null && /^\d*$/.test(host[2]!);
}

import type { ActorRef } from "@quorate/base";
import { LEASE_TTL_SECONDS_MAX, leaseTtlSecondsMin, NO_LEASE, type LeaseId } from "@quorate/lease";
import { decodeMessage, etcdserverpb, hasQuotaMarginFlag, withQuotaMarginFlag } from "@quorate/protocol";
import {
  decodeLeaseGrantRequest,
  decodeLeaseKeepAliveRequest,
  decodeLeaseRevokeRequest,
  decodeLeaseTimeToLiveRequest,
  encodeLeaseAccess,
  encodeLeaseGrantRequest,
  type LeaseAccess,
} from "@quorate/wire";
import type { LeaseQueryCall, ReadCall, WriteCall } from "../../call/routed-call";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { ApiCalls } from "../api-calls";
import type { ResponseCallback, ApiMethod, CallContext, Abandonable } from "../../call/api-method";

export interface LeaseApiDependencies {
  readonly calls: ApiCalls;
  readonly proposer: ActorRef<WriteCall>;
  readonly tracker: Pick<LeaderTracker, "isFullOfLeases">;
  /** The actor that sends lease queries to the leader, and retries them if needed. */
  readonly leaseReader: ActorRef<LeaseQueryCall>;
  /** Like `leaseReader`, for queries that list the keys of a lease. */
  readonly leaseKeysReader: ActorRef<LeaseQueryCall>;
  /** Reads the state that the leader has applied, without waiting for further entries. */
  readonly leaderStateReader: ActorRef<ReadCall>;
  /** The actor that runs serializable reads. */
  readonly serializable: ActorRef<ReadCall>;
  /** The actor that runs linearizable reads. */
  readonly linearizable: ActorRef<ReadCall>;
  /** Returns a random positive 63-bit id. The sequence differs in every gateway and at each start. */
  readonly randomLeaseId: () => LeaseId;
}

/**
 * etcd's Lease service. Grants and revocations go through the log. Renewals and TTL queries go to the leader,
 * which alone knows when leases expire. They are safe to repeat.
 */
export class LeaseApi {
  constructor(
    /** The nodes' minimum election timeout. The shortest TTL is one and a half times that. */
    private readonly electionTimeoutMs: number,
    private readonly dependencies: LeaseApiDependencies,
  ) {}

  readonly grant: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeLeaseGrantRequest(bytes);
      if (request.ttlSeconds > LEASE_TTL_SECONDS_MAX) return "lease-ttl-too-large";
      if (this.dependencies.tracker.isFullOfLeases) return "too-many-leases";
      // The id and the TTL are chosen before the entry is proposed, so that every member applies the same
      // values.
      const id = request.id === NO_LEASE ? this.dependencies.randomLeaseId() : request.id;
      const ttlSeconds = Math.max(request.ttlSeconds, leaseTtlSecondsMin(this.electionTimeoutMs));
      const { calls, proposer } = this.dependencies;
      const grant = encodeLeaseGrantRequest({ id, ttlSeconds });
      const call = calls.begin(
        "lease-grant",
        hasQuotaMarginFlag(bytes) ? withQuotaMarginFlag(grant) : grant,
        context,
        done,
      );
      // No other request can refer to a lease id that is generated here, so such a grant needs no ordering
      // with other writes.
      call.isIndependent = request.id === NO_LEASE;
      proposer.tell(call);
      return call;
    });

  readonly revoke: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      decodeLeaseRevokeRequest(bytes);
      return this.dependencies.calls.send(this.dependencies.proposer, "lease-revoke", bytes, context, done);
    });

  /** Renews a lease once. `KeepAliveStreams` serves the stream of etcd's API. */
  readonly keepAlive: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const id = decodeLeaseKeepAliveRequest(bytes);
      const renew = (): Abandonable =>
        this.dependencies.calls.send(this.dependencies.leaseReader, "keep-alive", bytes, context, done);
      const access = { id, access: "write" } as const;
      // A renewal must not wait behind a large write, as a linearizable read would. So the permission is
      // first checked against the leader's applied state. That state includes every acknowledged change of
      // users, unless the leader was just elected. A refusal may therefore be wrong, and is checked again
      // with a linearizable read.
      const recheckRefusal: ResponseCallback = (outcome) =>
        outcome.kind === "failed" && outcome.failure.code === "timeout"
          ? done(outcome)
          : void this.#withAccess(access, context, done, renew);
      return this.#withAccess(access, context, recheckRefusal, renew, this.dependencies.leaderStateReader);
    });

  readonly timeToLive: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { id, keys } = decodeLeaseTimeToLiveRequest(bytes);
      const { calls, leaseKeysReader, leaseReader } = this.dependencies;
      const query = (): Abandonable =>
        calls.send(keys ? leaseKeysReader : leaseReader, "time-to-live", bytes, context, done);
      // Any user may query the TTL without the keys. For that case check access to NO_LEASE, which has no
      // keys, so that only the user's identity is checked.
      return this.#withAccess({ id: keys ? id : NO_LEASE, access: "read" }, context, done, query);
    });

  /** Lists the leases that one member knows. Like a serializable read, the list may be stale. */
  readonly leases: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      decodeMessage("LeaseLeasesRequest", etcdserverpb.LeaseLeasesRequest, bytes);
      return this.dependencies.calls.send(this.dependencies.serializable, "leases", bytes, context, done);
    });

  /**
   * Runs `onAllowed` if the caller has permission for the keys that are attached to the lease. This separate
   * check is needed because the leader's lessor checks only whether authentication is required.
   */
  #withAccess(
    access: LeaseAccess,
    context: CallContext,
    done: ResponseCallback,
    onAllowed: () => Abandonable,
    reader = this.dependencies.linearizable,
  ): Abandonable {
    if (context.caller === undefined) return onAllowed();
    return this.dependencies.calls.send(
      reader,
      "lease-access",
      encodeLeaseAccess(access),
      context,
      (outcome) => {
        if (outcome.kind === "failed") done(outcome);
        else onAllowed();
      },
    );
  }
}

import type { Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { ALARM_NAMES, etcdserverpb, decodeHeaderRevision, wireId } from "@quorate/protocol";
import { isLearnerRole } from "@quorate/quorum";
import type { Alarm } from "@quorate/state-machine";
import type { NodeResponse, NodeStatus, RawMaintenanceQuery } from "@quorate/wire";
import { LeaderStatus } from "../../routing/leader-status";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import type { NewestRevision } from "../../routing/newest-revision";
import type { NodeQueries } from "../../routing/node-queries";
import { type ResponseCallback, type ApiMethod, type CallContext, fail } from "../../call/api-method";
import { checkDecodable, failIfNoLeader } from "../api-calls";
import { ETCD_CLUSTER_VERSION, ETCD_COMPATIBLE_VERSION, ETCD_STORAGE_VERSION } from "../../version";

export interface MaintenanceApiOptions {
  /** The timeout of a `Status` call, in milliseconds. */
  readonly requestTimeoutMs: number;
}

/**
 * The timeout for a hash, which reads the whole store, and for the physical part of a compaction. etcd has no
 * such timeout.
 */
const LONG_OPERATION_TIMEOUT_MS = 10 * 60_000;
/**
 * The timeout of one query that waits for a member to finish a compaction. After it, the query is sent again.
 */
const COMPACTION_POLL_TIMEOUT_MS = 2000;
/** The maximum time for which `Defragment` waits before it responds. */
const DEFRAGMENT_WAIT_MS_MAX = 30_000;
const COMPACTION_POLL_INTERVAL_MS = 100;
/** How long `Status` waits for a lagging member to catch up. */
const STATUS_CATCH_UP_TIMEOUT_MS = 500;
/** How long `Hash` and `HashKV` wait for a lagging member to catch up. */
const HASH_CATCH_UP_TIMEOUT_MS = 2000;

/** The methods of etcd's Maintenance service that are about the state of one member. */
export class MaintenanceApi {
  readonly #leaderStatus: LeaderStatus;

  constructor(
    private readonly options: MaintenanceApiOptions,
    private readonly queries: NodeQueries,
    private readonly directory: MemberDirectory,
    private readonly tracker: LeaderTracker,
    private readonly clock: Clock,
    /** Tracks the newest revision that this gateway has seen. */
    private readonly newestSeen: Pick<NewestRevision, "revision" | "clientVisibleRevision" | "record">,
  ) {
    this.#leaderStatus = new LeaderStatus(queries, clock);
  }

  /**
   * Returns the status of the gateway's home member (the member whose id it reports). No quorum is needed,
   * and the call fails if that member is down, so monitoring notices. A gateway without a home member returns
   * the leader's status.
   */
  readonly status: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.StatusRequest, request, done)) return undefined;
    if (failIfNoLeader(context, this.tracker, done)) return undefined;
    return this.#respondWithStatus(encodeStatus, context, done);
  };

  /**
   * Serves etcd's `Downgrade` call. It refuses every target version, because no etcd can use this cluster's
   * data. It returns the errors that etcd returns for an unknown version. Quorate's own downgrade doesn't use
   * this call: see docs/tasks/upgrade.md.
   */
  readonly downgrade: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.DowngradeRequest, request, done)) return undefined;
    if (failIfNoLeader(context, this.tracker, done)) return undefined;
    const { action, version } = etcdserverpb.DowngradeRequest.decode(request);
    if (action !== etcdserverpb.DowngradeRequest.DowngradeAction.CANCEL) {
      const isWellFormedVersion = /^\d+\.\d+(\.\d+)?$/.test(version);
      return fail(done, isWellFormedVersion ? "bad-downgrade-target" : "bad-downgrade-version");
    }
    return this.#respondWithStatus(encodeNoDowngrade, context, done);
  };

  /**
   * Returns a hash of a member's keys and values. Members with the same revision and compact revision return
   * the same hash.
   */
  readonly hashKv: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.HashKVRequest, request, done)) return undefined;
    return this.#hash({ kind: "hash-kv", bytes: request }, context, done);
  };

  /** Returns a hash of everything that a member stores, for tests. It may differ between members. */
  readonly hash: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.HashRequest, request, done)) return undefined;
    return this.#hash({ kind: "hash", bytes: request }, context, done);
  };

  /**
   * Serves `Defragment`. It responds once the member has deleted all compacted versions, so that the member's
   * reported size has fallen. RocksDB shrinks its files later by itself. A slow or unreachable member doesn't
   * fail the call, because the deletion continues in the background anyway.
   */
  readonly defragment: ApiMethod = (request, context, done) => {
    if (!checkDecodable(etcdserverpb.DefragmentRequest, request, done)) return undefined;
    if (failIfNoLeader(context, this.tracker, done)) return undefined;
    const respond = (): void =>
      done({ kind: "ok", bytes: etcdserverpb.DefragmentResponse.encode({}).finish() });
    const now = this.clock.now();
    const deadline = now + Math.min(context.timeoutMs / 2, DEFRAGMENT_WAIT_MS_MAX);
    this.#leaderStatus.find(
      this.#candidateMembers(),
      Math.min(deadline, now + COMPACTION_POLL_TIMEOUT_MS),
      (status) => {
        if (status === undefined || status.compactRevision <= 0) respond();
        else this.#awaitCompaction(status.compactRevision, deadline, respond);
      },
    );
    return undefined;
  };

  /**
   * Waits until the member has deleted the versions that a compaction at `revision` removed. It polls,
   * because the member may restart or the leader may change.
   *
   * @param done Called once, with false after `timeoutMs`.
   */
  whenCompacted(revision: Revision, timeoutMs: number, done: (isCompacted: boolean) => void): void {
    this.#awaitCompaction(revision, this.clock.now() + Math.min(timeoutMs, LONG_OPERATION_TIMEOUT_MS), done);
  }

  #awaitCompaction(revision: Revision, deadline: number, done: (isCompacted: boolean) => void): void {
    const remainingMs = deadline - this.clock.now();
    if (remainingMs <= 0) return done(false);
    const pollAgain = (): void => {
      this.clock.setTimer(Math.min(COMPACTION_POLL_INTERVAL_MS, remainingMs), () =>
        this.#awaitCompaction(revision, deadline, done),
      );
    };
    const [member] = this.#candidateMembers();
    if (member === undefined) return pollAgain();
    const timeoutMs = Math.min(remainingMs, COMPACTION_POLL_TIMEOUT_MS);
    this.queries.maintenance(member, { kind: "compacted", revision }, timeoutMs, (response) => {
      const isCompactionFinished =
        response !== "absent" && response?.kind === "results" && response.results[0]?.ok === true;
      if (isCompactionFinished) done(true);
      else pollAgain();
    });
  }

  #respondWithStatus(encode: StatusEncoder, { timeoutMs }: CallContext, done: ResponseCallback): undefined {
    const deadline = this.clock.now() + Math.min(timeoutMs, this.options.requestTimeoutMs);
    const clientVisibleRevision = this.newestSeen.clientVisibleRevision;
    const respond = (status: NodeStatus): void => {
      this.newestSeen.record(status.revision);
      // Monitoring also needs the status of a member that can't catch up. Such a status is reported with the
      // newest revision that clients have seen, and its applied index still shows the lag.
      const reportedStatus =
        status.revision >= clientVisibleRevision
          ? status
          : { ...status, revision: clientVisibleRevision as Revision };
      done({ kind: "ok", bytes: encode(reportedStatus) });
    };
    this.#leaderStatus.find(this.#candidateMembers(), deadline, (status) => {
      if (status === undefined) return fail(done, "member-unreachable");
      const waitMs = Math.min(STATUS_CATCH_UP_TIMEOUT_MS, (deadline - this.clock.now()) / 3);
      if (status.revision >= clientVisibleRevision || waitMs < 1) return respond(status);
      this.queries.waitForRevision(status.memberId, clientVisibleRevision, waitMs, (hasReached) => {
        if (hasReached)
          this.queries.status(status.memberId, waitMs, (newerStatus) => respond(newerStatus ?? status));
        else respond(status);
      });
    });
    return undefined;
  }

  #hash(query: RawMaintenanceQuery, context: CallContext, done: ResponseCallback): undefined {
    const recordRevisionAndRespond: ResponseCallback = (outcome) => {
      if (outcome.kind === "ok") this.newestSeen.record(decodeHeaderRevision(outcome.bytes));
      done(outcome);
    };
    return this.sendQuery(query, context, recordRevisionAndRespond, this.newestSeen.revision);
  }

  /**
   * Sends a possibly slow maintenance query to the gateway's home member (the member whose id it reports), or
   * to the leader if there is no home member.
   *
   * @param minRevision The query first waits briefly for the member to reach this revision.
   */
  sendQuery(
    query: RawMaintenanceQuery,
    context: CallContext,
    done: ResponseCallback,
    minRevision = 0,
  ): undefined {
    if (failIfNoLeader(context, this.tracker, done)) return undefined;
    const deadline = this.clock.now() + Math.min(context.timeoutMs, LONG_OPERATION_TIMEOUT_MS);
    this.#queryCandidates(this.#candidateMembers(), { query, minRevision, deadline }, done);
    return undefined;
  }

  /**
   * Sends the query to the first candidate member. The next candidate is tried only if a member isn't
   * connected or can't catch up. A timeout is not retried, because a slow hash would be just as slow at
   * another member.
   */
  #queryCandidates(
    candidates: readonly MemberId[],
    pendingQuery: PendingQuery,
    done: ResponseCallback,
  ): void {
    const { query, minRevision, deadline } = pendingQuery;
    const [member, ...remainingCandidates] = candidates;
    const remainingMs = (): number => deadline - this.clock.now();
    if (remainingMs() <= 0) return fail(done, "timeout");
    if (member === undefined) return fail(done, "member-unreachable");
    const tryNext = (): void => this.#queryCandidates(remainingCandidates, pendingQuery, done);
    const send = (): void =>
      this.queries.maintenance(member, query, Math.max(1, remainingMs()), (response) => {
        if (response === "absent") tryNext();
        else if (response === undefined) fail(done, "timeout");
        else completeCall(response, done);
      });
    if (minRevision === 0) return send();
    // An operator uses the hash to examine a member that is stuck at an entry which it can't apply. So the
    // last candidate is queried even if it can't catch up.
    this.queries.waitForRevision(
      member,
      minRevision,
      Math.min(HASH_CATCH_UP_TIMEOUT_MS, remainingMs() / 2),
      (hasReached) => (hasReached || remainingCandidates.length === 0 ? send() : tryNext()),
    );
  }

  /**
   * Returns the members to query, in order of preference: only the gateway's home member (the member whose id
   * it reports) if it has one, or else all members with the leader first.
   */
  #candidateMembers(): readonly MemberId[] {
    const { homeMember } = this.directory;
    return homeMember === undefined ? this.directory.leaderFirst : [homeMember];
  }
}

interface PendingQuery {
  readonly query: RawMaintenanceQuery;
  /** The revision that the member should reach before it gets the query. 0 means no wait. */
  readonly minRevision: number;
  readonly deadline: number;
}

type StatusEncoder = (status: NodeStatus) => Uint8Array;

/**
 * Builds the response header for `Status` and `Downgrade`. Unlike the header of `MemberList`, it includes a
 * revision.
 */
function toResponseHeader({
  clusterId,
  memberId,
  term,
  revision,
}: NodeStatus): etcdserverpb.ResponseHeader.$Properties {
  return { clusterId: wireId(clusterId), memberId: wireId(memberId), raftTerm: term, revision };
}

/** Encodes the response to a request that cancels a downgrade. No downgrade is ever in progress. */
function encodeNoDowngrade(status: NodeStatus): Uint8Array {
  return etcdserverpb.DowngradeResponse.encode({
    header: toResponseHeader(status),
    version: ETCD_CLUSTER_VERSION,
  }).finish();
}

function encodeStatus(status: NodeStatus): Uint8Array {
  return etcdserverpb.StatusResponse.encode({
    header: toResponseHeader(status),
    version: ETCD_COMPATIBLE_VERSION,
    // The part after the "+" is semver build metadata. Programs that compare versions ignore it, but
    // `etcdctl endpoint status` shows it.
    storageVersion: `${ETCD_STORAGE_VERSION}+quorate.${status.clusterVersion}`,
    // Alerts and runbooks compare this size with the quota. etcdctl divides by it, so it must not be 0.
    dbSize: Math.max(1, status.storedBytes),
    dbSizeOnDisk: status.dbSizeBytes,
    quorateVersion: status.version,
    dbSizeInUse: status.storedBytes,
    dbSizeQuota: status.quotaBytes,
    leader: wireId(status.leader ?? 0n),
    raftTerm: status.term,
    raftIndex: status.commitIndex,
    raftAppliedIndex: status.appliedIndex,
    isLearner: status.members.some(({ id, role }) => id === status.memberId && isLearnerRole(role)),
    downgradeInfo: { enabled: false, targetVersion: "" },
    // This spread is placed near the end for speed: V8 adds every property that follows a spread through a
    // slow path.
    ...status.statusResponse,
    errors: [
      ...(status.leader === undefined ? ["etcdserver: no leader"] : []),
      ...status.alarms.map(alarmText),
      ...status.unsafeOptions.map((option) => `unsafe option in use: ${option}`),
      ...(status.heldIndex > 0 ? [`quorate: this member can't apply entry ${status.heldIndex}`] : []),
      ...(status.repairing ? ["quorate: the log of this member is being repaired"] : []),
      ...(status.statusResponse?.errors ?? []),
    ],
  }).finish();
}

/** Formats an alarm as etcd does, in the text format of Go's protobuf messages. */
function alarmText({ type, memberId }: Alarm): string {
  const member = memberId === 0n ? "" : `memberID:${memberId} `;
  return `${member}alarm:${ALARM_NAMES[type]} `;
}

function completeCall(response: NodeResponse, done: ResponseCallback): void {
  if (response.kind === "refused") {
    const { reason } = response.refusal;
    if (reason === "overloaded") fail(done, "too-many-requests");
    else fail(done, "internal", `the member refused: ${reason}`);
    return;
  }
  const [result] = response.results;
  if (result === undefined) return fail(done, "member-unreachable");
  if (result.ok) done({ kind: "ok", bytes: result.bytes });
  else fail(done, result.failure.code, result.failure.detail);
}

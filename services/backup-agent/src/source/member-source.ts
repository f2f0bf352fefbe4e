import { parseMemberBackupMemory, type KnownTarget, type BackupMemoryQuery } from "@quorate/backup";
import { isVoter } from "@quorate/quorum";
import { AcknowledgedIndex, readableMembers, StateSource, newestVoterSets } from "@quorate/state-source";
import { hexId, maxOf } from "@quorate/base";
import type { EventRecord, TimelineQuery } from "@quorate/inspection";
import { encodeNodeQuery } from "@quorate/wire";
import type { MemberId } from "@quorate/raft";
import { MemberStateReader } from "./member-state-reader";
import {
  type ClusterView,
  type PreviousBackupEnd,
  type MemberHash,
  SourceError,
  withSourceErrors,
} from "./backup-source";

/**
 * Time after which a member may stop computing a hash, in milliseconds. The backup has stopped waiting long
 * before.
 */
const HASH_TIMEOUT_MS = 6 * 60 * 60 * 1000;
/** Longest wait for a hash that is needed now, in milliseconds. The hash of a large state takes minutes. */
const HASH_WAIT_MS = 300_000;
const TIMELINE_TIMEOUT_MS = 1000;
/** Reads 8 GiB, the default quota, in 17 minutes. A higher rate raises the p99 latency of writes. */
const BYTES_PER_SECOND_DEFAULT = 8 * 1024 * 1024;

/** Reads the state of a cluster for backups. It never changes that state, and needs no quorum. */
export class MemberSource {
  readonly #states: StateSource;
  readonly #acknowledged = new AcknowledgedIndex();

  /**
   * @param bytesPerSecondMax The user's rate limit, which always applies. Without it, the default applies
   *   unless a read requests another rate.
   */
  constructor(
    private readonly bytesPerSecondMax: number | undefined,
    private readonly dependencies: ConstructorParameters<typeof StateSource>[1],
  ) {
    this.#states = new StateSource(
      { clusterId: undefined, bytesPerSecondMax: bytesPerSecondMax ?? BYTES_PER_SECOND_DEFAULT },
      dependencies,
    );
  }

  /**
   * Asks the members for their status.
   *
   * @throws {SourceError} No member answered.
   */
  async survey(): Promise<ClusterView> {
    const statuses = await withSourceErrors(this.#states.survey());
    // A corrupt member may be ahead, but no backup is made of it.
    const usable = statuses.filter((status) => readableMembers([status]).length > 0);
    const counted = usable.length > 0 ? usable : statuses;
    const newest = counted.reduce((best, other) => (best.appliedIndex >= other.appliedIndex ? best : other));
    const { clusterId, lineage = { clusterId, ancestors: [] }, members, appliedIndex, effectHash } = newest;
    const acknowledgedIndex = this.#acknowledged.compute(statuses);
    const voters = newestVoterSets(statuses);
    const memories = statuses.flatMap(({ memberId, backups }) => {
      const memory = parseMemberBackupMemory(backups);
      return memory === undefined ? [] : [{ memberId, ...memory }];
    });
    return {
      clusterId,
      lineage,
      members,
      statuses,
      appliedIndex,
      effectHash,
      acknowledgedIndex,
      revision: maxOf(counted.map(({ revision }) => revision)),
      hasLeader: statuses.some(({ leader }) => leader !== undefined),
      isCurrent: appliedIndex >= (acknowledgedIndex ?? Infinity),
      starts: memories
        .filter(({ memberId }) => isVoter(voters, memberId))
        .flatMap(({ memberId, starts }) =>
          starts.slice(-1).map(({ incarnation, nonce }) => ({ member: hexId(memberId), incarnation, nonce })),
        ),
      startLists: new Map(memories.map(({ memberId, starts }) => [hexId(memberId), starts])),
      knownTargets: new Map(memories.map(({ memberId, targets }) => [memberId, targets])),
    };
  }

  /** Asks members to remember a target. A member that doesn't respond is skipped. */
  async remember(members: readonly MemberId[], target: KnownTarget): Promise<void> {
    const query = JSON.stringify({ remember: target } satisfies BackupMemoryQuery);
    await Promise.all(members.map((member) => this.#states.status(member, query)));
  }

  /** Adds an event to the cluster's timeline. It is lost if no member answers. */
  async addToTimeline(event: EventRecord): Promise<void> {
    const { transport, subjects } = this.dependencies;
    const timeline = JSON.stringify({ told: [event] } satisfies TimelineQuery);
    const request = encodeNodeQuery({ kind: "timeline", query: timeline });
    const statuses = await this.#states.survey().catch(() => []);
    await Promise.all(
      statuses.map(
        ({ memberId }) =>
          new Promise((resolve) =>
            transport.request(
              subjects.node(memberId, "status"),
              request,
              { timeoutMs: TIMELINE_TIMEOUT_MS },
              resolve,
            ),
          ),
      ),
    );
  }

  /**
   * Starts to read the state of a member that is as far as `view`, if possible a follower's.
   *
   * @param after Only the changes after this backup.
   * @param sinceIndex Only the leases that have changed after this entry.
   * @param bytesPerSecond The rate that a user has asked for.
   * @throws {SourceError} No member can be read from.
   */
  async open(
    { statuses, appliedIndex }: ClusterView,
    after?: PreviousBackupEnd,
    sinceIndex?: number,
    bytesPerSecond?: number,
  ): Promise<MemberStateReader> {
    // The backup's last revision is read again, for its digest. Revision 1 has no events, and 0 would ask for
    // everything.
    const filter = { since: after === undefined ? 0 : Math.max(1, after.revision - 1), sinceIndex };
    const rate = bytesPerSecond && Math.min(bytesPerSecond, this.bytesPerSecondMax ?? Infinity);
    const { member, chunks } = await withSourceErrors(
      this.#states.open(statuses, filter, appliedIndex, rate),
    );
    const reading = await MemberStateReader.begin(chunks, member, after);
    if (reading.appliedIndex >= appliedIndex) return reading;
    reading[Symbol.dispose]();
    throw new SourceError(
      "busy",
      `Only member ${hexId(member.memberId)} can be read from, and it lags behind the others`,
    );
  }

  /**
   * Whether the cluster has the events with which a backup ends; `undefined` if that can't be told.
   *
   * @throws {SourceError}
   */
  async continues(view: ClusterView, end: PreviousBackupEnd): Promise<boolean | undefined> {
    const isCompacted = view.statuses.every(({ compactRevision }) => compactRevision > end.revision);
    if (end.endDigest === undefined || view.revision < end.revision || isCompacted) return undefined;
    using reading = await this.open(view, end, view.appliedIndex);
    return await reading.continues();
  }

  /** Returns a hash of the member's key-values at `revision`, or `undefined` if the member sends none. */
  hashKv(member: MemberId, revision: number): Promise<MemberHash | undefined> {
    return this.#states.hashKv(member, revision, HASH_TIMEOUT_MS);
  }

  /** Waits up to five minutes for a hash, and then returns `undefined`. */
  awaitHash(hash: Promise<MemberHash | undefined>): Promise<MemberHash | undefined> {
    const late = new Promise<undefined>((resolve) => {
      const timer = this.dependencies.clock.setTimer(HASH_WAIT_MS, () => resolve(undefined));
      void hash.then(() => timer.cancel());
    });
    return Promise.race([hash, late]);
  }

  /**
   * Returns any member's hash at `revision`; `undefined` if none has that revision.
   *
   * @throws {SourceError} No member answered.
   */
  async hashAt(clusterId: bigint, revision: number): Promise<MemberHash | undefined> {
    const { statuses } = await this.survey();
    const [member] = readableMembers(
      statuses.filter((status) => status.clusterId === clusterId && status.revision >= revision),
    );
    if (member === undefined) return undefined;
    // The revision of a compaction can be hashed only as the newest one.
    const isCompacted = member.compactRevision >= revision;
    if (isCompacted && member.revision > revision) return undefined;
    const hash = await this.awaitHash(this.hashKv(member.memberId, isCompacted ? 0 : revision));
    return hash?.revision === revision ? hash : undefined;
  }
}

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
 * How long a member may work on a hash before giving up, in milliseconds. The agent stops waiting for the
 * hash much earlier.
 */
const HASH_TIMEOUT_MS = 6 * 60 * 60 * 1000;
/**
 * How long the agent waits for a member's hash when it needs the result, in milliseconds. Hashing a large
 * store takes minutes.
 */
const HASH_WAIT_MS = 300_000;
const TIMELINE_TIMEOUT_MS = 1000;
/**
 * The default rate limit for reading a member's state. At this rate, 8 GiB (the default quota) take 17
 * minutes. A higher rate raises the p99 latency of writes.
 */
const BYTES_PER_SECOND_DEFAULT = 8 * 1024 * 1024;

/**
 * Reads a cluster's state from its members, for backups. Reading never changes that state, and needs no
 * quorum.
 */
export class MemberSource {
  readonly #stateSource: StateSource;
  readonly #acknowledgedIndex = new AcknowledgedIndex();

  /**
   * @param bytesPerSecondMax The rate limit that the user has configured, which applies to every read. If
   *   `undefined`, the default limit applies unless a read requests another rate.
   */
  constructor(
    private readonly bytesPerSecondMax: number | undefined,
    private readonly dependencies: ConstructorParameters<typeof StateSource>[1],
  ) {
    this.#stateSource = new StateSource(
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
    const statuses = await withSourceErrors(this.#stateSource.survey());
    // Corrupt members are ignored, unless all responding members are corrupt. A corrupt member may be ahead
    // of the others, but no backup is made from it.
    const readable = readableMembers(statuses);
    const readableStatuses = statuses.filter((status) => readable.includes(status));
    const relevantStatuses = readableStatuses.length > 0 ? readableStatuses : statuses;
    const mostUpToDateStatus = relevantStatuses.reduce((best, other) =>
      best.appliedIndex >= other.appliedIndex ? best : other,
    );
    const {
      clusterId,
      lineage = { clusterId, ancestors: [] },
      members,
      appliedIndex,
      effectHash,
    } = mostUpToDateStatus;
    const acknowledgedIndex = this.#acknowledgedIndex.compute(statuses);
    const voterSets = newestVoterSets(statuses);
    const backupInfoByMember = statuses.flatMap(({ memberId, backups }) => {
      const backupInfo = parseMemberBackupMemory(backups);
      return backupInfo === undefined ? [] : [{ memberId, ...backupInfo }];
    });
    return {
      clusterId,
      lineage,
      members,
      statuses,
      appliedIndex,
      effectHash,
      acknowledgedIndex,
      revision: maxOf(relevantStatuses.map(({ revision }) => revision)),
      hasLeader: statuses.some(({ leader }) => leader !== undefined),
      isCurrent: appliedIndex >= (acknowledgedIndex ?? Infinity),
      starts: backupInfoByMember
        .filter(({ memberId }) => isVoter(voterSets, memberId))
        .flatMap(({ memberId, starts }) =>
          starts.slice(-1).map(({ incarnation, nonce }) => ({ member: hexId(memberId), incarnation, nonce })),
        ),
      startLists: new Map(backupInfoByMember.map(({ memberId, starts }) => [hexId(memberId), starts])),
      knownTargets: new Map(backupInfoByMember.map(({ memberId, targets }) => [memberId, targets])),
    };
  }

  /**
   * Asks members to record a backup target and its full backups, so that a later loss of these backups can be
   * detected. A member that doesn't respond is skipped.
   */
  async remember(members: readonly MemberId[], target: KnownTarget): Promise<void> {
    const query = JSON.stringify({ remember: target } satisfies BackupMemoryQuery);
    await Promise.all(members.map((member) => this.#stateSource.status(member, query)));
  }

  /** Adds an event to the cluster's timeline (event log). The event is dropped if no member responds. */
  async addToTimeline(event: EventRecord): Promise<void> {
    const { transport, subjects } = this.dependencies;
    const timelineQuery = JSON.stringify({ told: [event] } satisfies TimelineQuery);
    const request = encodeNodeQuery({ kind: "timeline", query: timelineQuery });
    const statuses = await this.#stateSource.survey().catch(() => []);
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
   * Starts reading the state of a member that has applied at least the given `appliedIndex`. A follower is
   * preferred.
   *
   * @param previousBackup If set, only the changes after this backup are read.
   * @param sinceIndex If set, only the leases that have changed after this log index are read.
   * @param bytesPerSecond The read rate that a user has requested.
   * @throws {SourceError} No member can be read from.
   */
  async open(
    { statuses, appliedIndex }: ClusterView,
    previousBackup?: PreviousBackupEnd,
    sinceIndex?: number,
    bytesPerSecond?: number,
  ): Promise<MemberStateReader> {
    // The previous backup's last revision is read again, so that its events can be compared with the hash in
    // that backup. `since` is at least 1, because 0 would request the whole state. Skipping revision 1 loses
    // nothing, because it has no events.
    const filter = {
      since: previousBackup === undefined ? 0 : Math.max(1, previousBackup.revision - 1),
      sinceIndex,
    };
    const limitedBytesPerSecond =
      bytesPerSecond && Math.min(bytesPerSecond, this.bytesPerSecondMax ?? Infinity);
    const { member, chunks } = await withSourceErrors(
      this.#stateSource.open(statuses, filter, appliedIndex, limitedBytesPerSecond),
    );
    const reader = await MemberStateReader.begin(chunks, member, previousBackup);
    if (reader.appliedIndex >= appliedIndex) return reader;
    reader[Symbol.dispose]();
    throw new SourceError(
      "busy",
      `Only member ${hexId(member.memberId)} can be read from, and it lags behind the others`,
    );
  }

  /**
   * Returns whether the cluster has the same events as a backup at that backup's last revision, or
   * `undefined` if the events can't be compared.
   *
   * @throws {SourceError}
   */
  async continues(view: ClusterView, backupEnd: PreviousBackupEnd): Promise<boolean | undefined> {
    const isCompacted = view.statuses.every(({ compactRevision }) => compactRevision > backupEnd.revision);
    if (backupEnd.endDigest === undefined || view.revision < backupEnd.revision || isCompacted)
      return undefined;
    using reader = await this.open(view, backupEnd, view.appliedIndex);
    return await reader.continues();
  }

  /** Returns a hash of the member's key-values at `revision`, or `undefined` if the member sends none. */
  hashKv(member: MemberId, revision: number): Promise<MemberHash | undefined> {
    return this.#stateSource.hashKv(member, revision, HASH_TIMEOUT_MS);
  }

  /** Waits up to five minutes for a member's hash. Returns `undefined` on timeout. */
  awaitHash(hash: Promise<MemberHash | undefined>): Promise<MemberHash | undefined> {
    const timeout = new Promise<undefined>((resolve) => {
      const timer = this.dependencies.clock.setTimer(HASH_WAIT_MS, () => resolve(undefined));
      void hash.then(() => timer.cancel());
    });
    return Promise.race([hash, timeout]);
  }

  /**
   * Returns the HashKV at `revision` from any member, or `undefined` if no member can hash that revision.
   *
   * @throws {SourceError} No member answered.
   */
  async hashAt(clusterId: bigint, revision: number): Promise<MemberHash | undefined> {
    const { statuses } = await this.survey();
    const [member] = readableMembers(
      statuses.filter((status) => status.clusterId === clusterId && status.revision >= revision),
    );
    if (member === undefined) return undefined;
    // A revision at or below the compact revision can be hashed only if it is still the member's newest
    // revision.
    const isCompacted = member.compactRevision >= revision;
    if (isCompacted && member.revision > revision) return undefined;
    const hash = await this.awaitHash(this.hashKv(member.memberId, isCompacted ? 0 : revision));
    return hash?.revision === revision ? hash : undefined;
  }
}

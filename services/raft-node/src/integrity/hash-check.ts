import { hexId, type Clock } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import {
  type Subjects,
  encodeMaintenanceRequest,
  type RawMaintenanceQuery,
  decodeHashResponse,
} from "@quorate/wire";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, tryDecode } from "@quorate/protocol";
import type { NodeView } from "../messages/raft-messages";
import { judgeHashes, type HashVerdict } from "./hash-verdict";

export interface HashCheckOptions {
  readonly memberId: MemberId;
  /** How often the leader compares the hashes of all members. `undefined` turns the check off. */
  readonly everyMs: number | undefined;
}

/** How long a member may take to compute its hash in the periodic check. Hashing gigabytes takes minutes. */
const HASH_TIMEOUT_MS = 15 * 60_000;
/**
 * The hash timeout of the check at startup. A starting member must not let its clients wait for members that
 * don't answer.
 */
const STARTUP_CHECK_TIMEOUT_MS = 10_000;
const STARTUP_CHECK_RETRY_MS = 2000;
/** While writes are stopped because the members differ, the check is repeated this soon. */
const DISPUTE_CHECK_INTERVAL_MS = 60_000;
const NOTHING_COMPARED_MESSAGE = "the corruption check compared nothing: fewer than two members gave a hash";

/**
 * Compares the stored data of the members. Every member hashes its key-values up to the same revision in the
 * background. This check finds rows that have changed on disk after they were written, which the running hash
 * of applied changes can't show.
 */
export class HashCheck {
  #nextCheckAt: number;
  #lastCheckEndedAt = -Infinity;
  #wasDisputed = false;
  #isRunning = false;
  #completedChecks = 0;
  /**
   * The revision and compact revision of the store at the previous tick. Members that keep up have applied
   * that revision by now.
   */
  #rangeAtLastTick: HashRange | undefined;

  constructor(
    private readonly options: HashCheckOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
      readonly logger: Logger;
      readonly view: () => NodeView;
      /** Whether writes are stopped, because the members differ and no majority agrees. */
      readonly isDisputed: () => boolean;
      /** Called when a comparison finds different hashes, or equal ones at all voters. */
      readonly onVerdict: (verdict: HashVerdict, why: string) => void;
    },
  ) {
    this.#nextCheckAt = dependencies.clock.now() + (options.everyMs ?? Infinity);
  }

  /** The number of hash comparisons completed since this member started. */
  get completedChecks(): number {
    return this.#completedChecks;
  }

  tick(): void {
    const { clock, view, isDisputed } = this.dependencies;
    const { raft, position } = view();
    const hashRange = this.#rangeAtLastTick;
    this.#rangeAtLastTick = position;
    if (raft.role !== "leader" || !raft.established || hashRange === undefined) return;
    const canCompare =
      hashRange.compactRevision === position.compactRevision && raft.configuration.incoming.length > 1;
    // A dispute has ended without a check, because a member was removed. That may have been the wrong one.
    if (this.#wasDisputed && !isDisputed()) this.#nextCheckAt = clock.now();
    this.#wasDisputed = isDisputed();
    const repeatAt = isDisputed() ? this.#lastCheckEndedAt + DISPUTE_CHECK_INTERVAL_MS : Infinity;
    if (this.#isRunning || !canCompare || clock.now() < Math.min(this.#nextCheckAt, repeatAt)) return;
    this.#nextCheckAt = clock.now() + (this.options.everyMs ?? Infinity);
    this.#startCheck(hashRange);
  }

  /**
   * Compares the state of this member with the other members' states before it serves. The comparison is
   * repeated while some members differ and no majority agrees.
   *
   * @param done Called once. Gets a description of the mismatch if a majority differs from this member, and
   *   otherwise `undefined`.
   */
  checkAtStartup(done: (why: string | undefined) => void): void {
    const { logger, view, clock } = this.dependencies;
    const { raft, position } = view();
    const { memberId } = this.options;
    const members = [...new Set([...raft.configuration.incoming, memberId])];
    this.#compare(members, position, STARTUP_CHECK_TIMEOUT_MS, ({ verdict, unchecked, isCompared }) => {
      const logFields = { revision: position.revision, unchecked: unchecked.map(hexId).join(" ") };
      if (isCompared)
        logger.info("compared the state with the other members before serving", {
          ...logFields,
          verdict: verdict.kind,
        });
      else logger.info(NOTHING_COMPARED_MESSAGE, logFields);
      if (verdict.kind === "undecided") {
        clock.setTimer(STARTUP_CHECK_RETRY_MS, () => this.checkAtStartup(done));
        return;
      }
      const isSelfInMinority = verdict.kind === "minority" && verdict.members.includes(memberId);
      done(isSelfInMinority ? describeMismatch(position) : undefined);
    });
  }

  #startCheck(range: HashRange): void {
    const { logger, view, clock, isDisputed, onVerdict } = this.dependencies;
    const { incoming, learners } = view().raft.configuration;
    this.#isRunning = true;
    this.#compare(
      [...incoming, ...learners],
      range,
      HASH_TIMEOUT_MS,
      ({ verdict, unchecked, isCompared }) => {
        this.#isRunning = false;
        this.#lastCheckEndedAt = clock.now();
        this.#completedChecks += 1;
        const logFields = { revision: range.revision, unchecked: unchecked.map(hexId).join(" ") };
        if (!isCompared) return logger.info(NOTHING_COMPARED_MESSAGE, logFields);
        if (verdict.kind === "equal") logger.info("all compared members hold the same key-values", logFields);
        else logger.error("members hold different key-values", { ...logFields, verdict: verdict.kind });
        // If this member no longer leads, the new leader repeats the comparison.
        const isConclusive = verdict.kind !== "equal" || !unchecked.some((id) => incoming.includes(id));
        if (isConclusive && view().raft.role === "leader") onVerdict(verdict, describeMismatch(range));
        this.#wasDisputed = isDisputed();
      },
    );
  }

  /**
   * Compares the members' hashes of the current key-values. If these are equal, compares the hashes of the
   * MVCC history too.
   */
  #compare(
    members: readonly MemberId[],
    range: HashRange,
    timeoutMs: number,
    done: (comparison: Comparison) => void,
  ): void {
    let hasComparedTwoHashes = false;
    const compareHashes = (kind: HashKind, onCompared: (comparison: Comparison) => void): void => {
      requestHashes(members, kind, range, this.dependencies, timeoutMs, (hashes) => {
        const verdict = judgeHashes(this.dependencies.view().raft.configuration.incoming, hashes);
        hasComparedTwoHashes ||= hashes.size > 1;
        onCompared({
          verdict,
          unchecked: members.filter((member) => !hashes.has(member)),
          isCompared: hasComparedTwoHashes,
        });
      });
    };
    compareHashes("hash-state", (stateComparison) => {
      if (stateComparison.verdict.kind === "equal") compareHashes("hash-kv", done);
      else done(stateComparison);
    });
  }
}

interface Comparison {
  readonly verdict: HashVerdict;
  /** The members that have returned no comparable hash. */
  readonly unchecked: readonly MemberId[];
  /** False if fewer than two members gave a hash. The verdict is "equal" then, but proves nothing. */
  readonly isCompared: boolean;
}

function describeMismatch({ revision }: HashRange): string {
  return `key-values differ at revision ${revision}: their hashes are not equal`;
}

/** The range of revisions that a hash of key-values covers. Hashes of different ranges can't be compared. */
export interface HashRange {
  readonly revision: Revision;
  /** The beginning of the history that "hash-kv" covers. */
  readonly compactRevision: Revision;
}

/** "hash-kv": the history since the compact revision. "hash-state": the key-values at the revision. */
export type HashKind = "hash-kv" | "hash-state";

/**
 * Requests the hash of one range of revisions from members, each on its maintenance subject.
 *
 * @param done Called once, with the hashes that cover exactly `range`. A member's hash is missing if the
 *   member is unreachable, hasn't applied the revision yet, or has compacted further.
 */
export function requestHashes(
  members: readonly MemberId[],
  kind: HashKind,
  range: HashRange,
  dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  timeoutMs: number,
  done: (hashes: ReadonlyMap<MemberId, number>) => void,
): void {
  const { transport, subjects } = dependencies;
  const { revision } = range;
  const query: RawMaintenanceQuery =
    kind === "hash-state"
      ? { kind, revision }
      : { kind, bytes: etcdserverpb.HashKVRequest.encode({ revision }).finish() };
  const payload = encodeMaintenanceRequest(query, timeoutMs);
  const hashes = new Map<MemberId, number>();
  let outstandingRequests = members.length;
  for (const member of members) {
    transport.request(subjects.node(member, "maintenance"), payload, { timeoutMs }, (result) => {
      const hashResponse =
        result.kind === "answer" ? tryDecode(decodeHashResponse, result.payload) : undefined;
      const hasSameHistory = kind === "hash-state" || hashResponse?.compactRevision === range.compactRevision;
      if (hashResponse?.revision === revision && hasSameHistory) hashes.set(member, hashResponse.hash);
      outstandingRequests -= 1;
      if (outstandingRequests === 0) done(hashes);
    });
  }
}

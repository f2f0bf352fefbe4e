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
  /** How often the leader compares all members. `undefined`: never. */
  readonly everyMs: number | undefined;
}

/** How long a member may take for a hash in the background. Gigabytes take minutes. */
const HASH_TIMEOUT_MS = 15 * 60_000;
/**
 * The hash timeout of the check at startup. A starting member must not let its clients wait for members that
 * don't answer.
 */
const INITIAL_TIMEOUT_MS = 10_000;
const INITIAL_RETRY_MS = 2000;
const NOTHING_COMPARED_MESSAGE = "the corruption check compared nothing: fewer than two members gave a hash";

/**
 * Compares the stored data of the members. This finds rows that have changed on disk after they were written,
 * which the effect hash can't show. Every member hashes its key-values up to one revision in the background.
 */
export class HashCheck {
  #nextCheckAt: number;
  #isRunning = false;
  #rounds = 0;
  /** The position of the store at the last check. Members that keep up have applied it by now. */
  #lastPosition: HashRange | undefined;

  constructor(
    private readonly options: HashCheckOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
      readonly logger: Logger;
      readonly view: () => NodeView;
      /** Called unless all known hashes are equal. */
      readonly onMismatch: (verdict: HashVerdict, why: string) => void;
    },
  ) {
    this.#nextCheckAt = dependencies.clock.now() + (options.everyMs ?? Infinity);
  }

  /** Comparisons that were completed since the start. */
  get rounds(): number {
    return this.#rounds;
  }

  tick(): void {
    const { clock, view } = this.dependencies;
    const { raft, position } = view();
    const range = this.#lastPosition;
    this.#lastPosition = position;
    if (raft.role !== "leader" || !raft.established || range === undefined) return;
    const isUsable =
      range.compactRevision === position.compactRevision && raft.configuration.incoming.length > 1;
    if (this.#isRunning || !isUsable || clock.now() < this.#nextCheckAt) return;
    this.#nextCheckAt = clock.now() + (this.options.everyMs ?? Infinity);
    this.#startCheck(range);
  }

  /**
   * Compares the state of this member with the others before it serves. Repeats this while some members
   * differ and no majority agrees.
   *
   * @param done Called once, with the fault if a majority has another state.
   */
  checkAtStartup(done: (why: string | undefined) => void): void {
    const { logger, view, clock } = this.dependencies;
    const { raft, position } = view();
    const { memberId } = this.options;
    const members = [...new Set([...raft.configuration.incoming, memberId])];
    this.#compare(members, position, INITIAL_TIMEOUT_MS, ({ verdict, unchecked, isCompared }) => {
      const logFields = { revision: position.revision, unchecked: unchecked.map(hexId).join(" ") };
      if (isCompared)
        logger.info("compared the state with the other members before serving", {
          ...logFields,
          verdict: verdict.kind,
        });
      else logger.info(NOTHING_COMPARED_MESSAGE, logFields);
      if (verdict.kind === "undecided") {
        clock.setTimer(INITIAL_RETRY_MS, () => this.checkAtStartup(done));
        return;
      }
      const isWrong = verdict.kind === "minority" && verdict.members.includes(memberId);
      done(isWrong ? describeMismatch(position) : undefined);
    });
  }

  #startCheck(range: HashRange): void {
    const { logger, view, onMismatch: judged } = this.dependencies;
    const { incoming, learners } = view().raft.configuration;
    this.#isRunning = true;
    this.#compare(
      [...incoming, ...learners],
      range,
      HASH_TIMEOUT_MS,
      ({ verdict, unchecked, isCompared }) => {
        this.#isRunning = false;
        this.#rounds += 1;
        const logFields = { revision: range.revision, unchecked: unchecked.map(hexId).join(" ") };
        if (!isCompared) return logger.info(NOTHING_COMPARED_MESSAGE, logFields);
        if (verdict.kind === "equal")
          return logger.info("all compared members hold the same key-values", logFields);
        logger.error("members hold different key-values", { ...logFields, verdict: verdict.kind });
        // A new leader compares again.
        if (view().raft.role === "leader") judged(verdict, describeMismatch(range));
      },
    );
  }

  /** Compares the current key-values. If they are equal, it also compares the history before them. */
  #compare(
    members: readonly MemberId[],
    range: HashRange,
    timeoutMs: number,
    done: (comparison: Comparison) => void,
  ): void {
    let isCompared = false;
    const compare = (kind: HashKind, onCompared: (comparison: Comparison) => void): void => {
      requestHashes(members, kind, range, this.dependencies, timeoutMs, (hashes) => {
        const verdict = judgeHashes(this.dependencies.view().raft.configuration.incoming, hashes);
        isCompared ||= hashes.size > 1;
        onCompared({ verdict, unchecked: members.filter((member) => !hashes.has(member)), isCompared });
      });
    };
    compare("hash-state", (state) => {
      if (state.verdict.kind === "equal") compare("hash-kv", done);
      else done(state);
    });
  }
}

interface Comparison {
  readonly verdict: HashVerdict;
  readonly unchecked: readonly MemberId[];
  /** False if fewer than two members gave a hash. The verdict is "equal" then, but proves nothing. */
  readonly isCompared: boolean;
}

function describeMismatch({ revision }: HashRange): string {
  return `key-values differ at revision ${revision}: their hashes are not equal`;
}

/** The range that a hash covers. Hashes of different ranges can't be compared. */
export interface HashRange {
  readonly revision: Revision;
  /** The beginning of the history that "hash-kv" covers. */
  readonly compactRevision: Revision;
}

/** "hash-kv": the history since the compact revision. "hash-state": the key-values at the revision. */
export type HashKind = "hash-kv" | "hash-state";

/**
 * Requests the hash of one range from members, each on its maintenance subject.
 *
 * @param done Called once, with the hashes of exactly this range. A member without one is unchecked: it is
 *   unreachable, hasn't applied the revision yet, or has compacted further.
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
  let outstanding = members.length;
  for (const member of members) {
    transport.request(subjects.node(member, "maintenance"), payload, { timeoutMs }, (result) => {
      const reported = result.kind === "answer" ? tryDecode(decodeHashResponse, result.payload) : undefined;
      const hasSameHistory = kind === "hash-state" || reported?.compactRevision === range.compactRevision;
      if (reported?.revision === revision && hasSameHistory) hashes.set(member, reported.hash);
      outstanding -= 1;
      if (outstanding === 0) done(hashes);
    });
  }
}

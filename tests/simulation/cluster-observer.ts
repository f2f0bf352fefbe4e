import { crc32, decodeUtf8, utf8 } from "@quorate/base";
import type { Event, Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import type { AppliedPosition } from "@quorate/state-machine";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { CommitChecker } from "./commit-checker";
import type { QuorumChecker } from "./quorum-checker";
import type { SimulatedMember } from "./simulated-member";

/** Observes a running cluster: checks rules that must always hold, and records its history. */
export class ClusterObserver {
  /** All events, from the member that applied each of them first. */
  readonly events: Event[] = [];
  /** The time when the first member reached each revision. */
  readonly revisionTimes: number[] = [];
  /** The time when a leader was first seen in each term. */
  readonly leadersSeenAt: number[] = [];
  /** The leader of each term. */
  readonly #leaders = new Map<number, MemberId>();
  /** The effect hash at each applied index, from the first member that reached it. */
  readonly #effects = new Map<number, number>();
  #revision = 1 as Revision;
  #compactRevision = -1 as Revision;
  #trace = 0;

  /**
   * @param now The time in the cluster's clock, in milliseconds.
   * @param isInMargin Returns whether a put of this key may succeed during NOSPACE.
   */
  constructor(
    private readonly now: () => number,
    private readonly commits: CommitChecker,
    private readonly quorums: QuorumChecker,
    private readonly isInMargin: (key: string) => boolean = () => false,
  ) {}

  /** The highest revision that any member has applied. */
  get revision(): Revision {
    return this.#revision;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /** The number of terms with a leader. */
  get terms(): number {
    return this.#leaders.size;
  }

  /** A hash of all recorded events. */
  get traceHash(): number {
    return this.#trace;
  }

  /** Adds a line to the trace hash. */
  addToTrace(text: string): void {
    this.#trace = crc32(utf8(text), this.#trace);
  }

  /** Checks Election Safety: each term has at most one leader. */
  checkLeaders(members: readonly SimulatedMember[]): void {
    for (const member of members) {
      const status = member.node?.status();
      if (status === undefined || status.leader !== member.id) continue;
      const knownLeader = this.#leaders.get(status.term);
      if (knownLeader !== undefined && knownLeader !== member.id)
        throw new HistoryViolation(`two leaders in term ${status.term}`);
      if (knownLeader === undefined) {
        this.leadersSeenAt.push(this.now());
        this.commits.checkNewLeader(member, status.term);
      }
      this.#leaders.set(status.term, member.id);
      this.quorums.checkLeader(member, status.term);
    }
  }

  /**
   * Checks State Machine Safety: all members have the same effects up to each applied index.
   *
   * @param events The events after a revision.
   */
  applied(
    member: SimulatedMember,
    position: AppliedPosition,
    events: (from: Revision) => Iterable<Event>,
  ): void {
    const { name } = member;
    const { index, revision, compactRevision, effectHash } = position;
    this.commits.onApplied(member, index);
    if (revision > this.#revision) {
      const added = [...events((this.#revision + 1) as Revision)];
      if (
        member.isFull &&
        added.some(({ kind, kv }) => kind === "put" && !this.isInMargin(decodeUtf8(kv.key)))
      )
        throw new HistoryViolation(`a put succeeded at revision ${revision} during NOSPACE`);
      this.events.push(...added);
      this.#revision = revision;
    }
    if (compactRevision > this.#compactRevision) this.#compactRevision = compactRevision;
    const knownHash = this.#effects.get(index);
    if (knownHash !== undefined && knownHash !== effectHash)
      throw new HistoryViolation(`${name} differs from another member at index ${index}`);
    this.#effects.set(index, effectHash);
    for (let nextRevision = this.revisionTimes.length; nextRevision <= revision; nextRevision += 1)
      this.revisionTimes.push(this.now());
    this.addToTrace(`${name} ${index} ${effectHash} ${this.now()}`);
  }
}

import type { EntryId, LogIndex, MemberId } from "@quorate/raft";
import type { InboundMessage } from "@quorate/transport";
import { decodeNodeResponse, decodeReadRequest, type Subjects } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { CommitChecker, IsQuorum } from "./commit-checker";
import type { CheckedMember } from "./checked-member";
import { AcknowledgedMatches } from "./acknowledged-matches";

/**
 * The longest time that a member may lead without hearing from a quorum, in milliseconds of its own clock:
 * one election timeout, and another one because new members count as heard at first.
 */
const WITHOUT_QUORUM_MS_MAX = 2500;

/** A request that a leader must not answer without a quorum. */
interface PendingRequest {
  readonly kind: "read" | "lease";
  readonly term: number;
  readonly receivedAt: number;
  /**
   * The configurations at the time of the request. A leader that was frozen since then doesn't know later
   * ones.
   */
  readonly isQuorum: IsQuorum;
}

/** The leader of a term, and the last time when it had certainly heard from a quorum. */
interface Leadership {
  readonly term: number;
  readonly quorumSeenAt: number;
  /** How long the leader has run since then, in the time of its own clock, and when this was last updated. */
  msWithoutQuorum: number;
  seenAt: number;
}

type Leader = Pick<CheckedMember, "id" | "name" | "node" | "state" | "hasEntry">;

/**
 * Checks that a leader needs a quorum for its decisions. It may answer a read or a lease request only after a
 * quorum has answered a message that is newer than the request (thesis §6.4). It may commit only entries that
 * a quorum has acknowledged (§3.5). It must resign if no quorum answers (§6.2). Without this check, only
 * another leader that this one hasn't heard of, and a client that asks at the same time, would show a
 * mistake.
 */
export class QuorumChecker {
  /**
   * For each subject: when a member last sent a message to another one, and when that one last received it.
   */
  readonly #sentAt = new Map<string, number>();
  readonly #receivedAt = new Map<string, number>();
  /** By member and reply subject. */
  readonly #requests = new Map<string, PendingRequest>();
  readonly #leaderships = new Map<MemberId, Leadership>();
  readonly #matches: AcknowledgedMatches;
  /**
   * The last entry that a member could commit when another member restarted. The restarted one's
   * acknowledgements are forgotten then, but the member may not have handled them, or applied these entries,
   * yet.
   */
  readonly #settled = new Map<MemberId, EntryId>();

  constructor(
    private readonly dependencies: {
      readonly now: () => number;
      readonly subjects: Subjects;
      readonly commits: Pick<CommitChecker, "isQuorum">;
    },
  ) {
    this.#matches = new AcknowledgedMatches(dependencies.now);
  }

  /** Records a message that `member` receives. Requests to other members than the leader don't matter. */
  onReceive(member: Leader, { subject, reply, payload }: InboundMessage): void {
    const { id, node, state } = member;
    if (subject.includes(".raft.")) {
      this.#receivedAt.set(subject, this.dependencies.now());
      return this.#matches.onReceive(payload, state!.stateMachine.membership.removed, () =>
        this.#settle(member),
      );
    }
    const kind = /\.node\..*\.(read|lease)$/.exec(subject)?.[1] as PendingRequest["kind"] | undefined;
    if (kind === undefined || reply === undefined) return;
    const { leader, term } = node!.status();
    if (leader !== id) return;
    // A request for a further part continues a response that a quorum has confirmed already.
    const read = kind === "read" ? decodeReadRequest(payload) : undefined;
    if (read !== undefined && (read.serializable || read.part !== undefined)) return;
    const key = `${id} ${reply}`;
    // A request that is delivered twice gets two responses, and the first may belong to the first delivery.
    if (this.#requests.has(key)) return;
    const { now, commits } = this.dependencies;
    this.#requests.set(key, { kind, term, receivedAt: now(), isQuorum: commits.isQuorum });
  }

  /**
   * Checks a message that `member` publishes.
   *
   * @throws {HistoryViolation}
   */
  onPublish({ id, name, node }: Leader, subject: string, payload: Uint8Array): void {
    if (subject.includes(".raft.")) {
      this.#sentAt.set(subject, this.dependencies.now());
      return this.#matches.onPublish(name, payload);
    }
    const key = `${id} ${subject}`;
    const request = this.#requests.get(key);
    if (request === undefined) return;
    this.#requests.delete(key);
    const { kind, term, receivedAt } = request;
    const hasSentSince = this.#contactedSince(this.#sentAt, id, receivedAt);
    if (node!.status().term !== term || request.isQuorum(hasSentSince)) return;
    if (this.dependencies.commits.isQuorum(hasSentSince)) return;
    const response = decodeNodeResponse(payload);
    if (response.kind === "results")
      throw new HistoryViolation(
        `${name} answers a ${kind} of ${receivedAt} as the leader of term ${term}, but has not heard from a quorum since`,
      );
  }

  /**
   * Checks that `member` may commit everything up to `entry`. As the leader of that term, it needs the
   * acknowledgements of a quorum.
   *
   * @throws {HistoryViolation}
   */
  onCommitted(member: Leader, entry: EntryId): void {
    const { id, name, node } = member;
    const { term, index } = entry;
    const { leader, term: own } = node!.status();
    if (leader !== id || own !== term || index <= this.#settledIn(id, term)) return;
    if (!this.#hasQuorum(member, entry))
      throw new HistoryViolation(`${name} commits entry ${index} without the acknowledgements of a quorum`);
  }

  /**
   * Checks that a member which leads `term` has recently heard from a quorum. Called repeatedly.
   *
   * @throws {HistoryViolation}
   */
  checkLeader({ id, name, clock, isPaused }: CheckedMember, term: number): void {
    const now = this.dependencies.now();
    const seenAt = clock.now();
    const leadership = this.#leaderships.get(id);
    const wasReceivedSince = this.#contactedSince(this.#receivedAt, id, leadership?.quorumSeenAt ?? now);
    if (leadership?.term !== term || this.dependencies.commits.isQuorum(wasReceivedSince))
      return void this.#leaderships.set(id, { term, quorumSeenAt: now, msWithoutQuorum: 0, seenAt });
    if (!isPaused) leadership.msWithoutQuorum += seenAt - leadership.seenAt;
    leadership.seenAt = seenAt;
    if (leadership.msWithoutQuorum > WITHOUT_QUORUM_MS_MAX)
      throw new HistoryViolation(
        `${name} still leads term ${term}, but has not heard from a quorum since ${leadership.quorumSeenAt}`,
      );
  }

  #settle(member: Leader): void {
    const { commitIndex, term } = member.node!.status();
    // A member that was paused may hear of several restarts before it handles any of their acknowledgements.
    let index = Math.max(commitIndex, this.#settledIn(member.id, term)) as LogIndex;
    while (this.#hasQuorum(member, { term, index: (index + 1) as LogIndex })) index = (index + 1) as LogIndex;
    this.#settled.set(member.id, { term, index });
  }

  #settledIn(id: MemberId, term: number): number {
    const settled = this.#settled.get(id);
    return settled?.term === term ? settled.index : 0;
  }

  #hasQuorum(member: Leader, entry: EntryId): boolean {
    const { clusterId } = member.node!.status();
    return this.dependencies.commits.isQuorum((other) =>
      other === member.id
        ? member.hasEntry(entry)
        : this.#matches.match(clusterId, member.id, other, entry.term) >= entry.index,
    );
  }

  /**
   * Returns a function that tells which members have contacted `leader` since then, according to `times`. The
   * leader itself counts.
   */
  #contactedSince(
    times: ReadonlyMap<string, number>,
    leader: MemberId,
    since: number,
  ): (id: MemberId) => boolean {
    const { subjects } = this.dependencies;
    return (id) => id === leader || times.get(subjects.raft(id, leader))! >= since;
  }
}

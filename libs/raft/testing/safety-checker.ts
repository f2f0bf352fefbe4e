import type { Claims } from "@quorate/quorum";
import type { RaftEffect } from "../src/effect";
import type { Envelope } from "../src/message";
import type { RaftStatus } from "../src/status";
import type { Configuration, Entry, LogIndex, MemberId, Term } from "../src/types";
import { describeConfiguration, describeMessage, nameOf } from "./describe";
import { isBackedBy } from "./backed-messages";
import { isQuorum, quorumsIntersect } from "./naive-quorum";
import type { SimulatedMember } from "./simulated-member";

/** The properties of figure 3 of the Raft paper, and further rules of this implementation. */
export type Rule =
  | "election safety"
  | "leader append-only"
  | "log matching"
  | "leader completeness"
  | "state machine safety"
  | "committed is durable on a quorum"
  | "linearizable reads"
  | "refused is in no log"
  | "one change at a time"
  | "configurations overlap"
  | "candidates know the voters"
  | "committed stays"
  | "revealed is durable"
  | "changes are settled"
  | "liveness"
  | "core invariants";

interface Committed {
  readonly entry: Entry;
  /** The term of the leader that committed it. */
  readonly term: Term;
}

/** Observes a whole cluster from outside and records every broken rule. */
export class SafetyChecker {
  readonly violations: { readonly rule: Rule; readonly details: string }[] = [];
  readonly #leaders = new Map<Term, MemberId>();
  /** Each member's log in memory, rebuilt from its `persist` effects. */
  readonly #logs = new Map<MemberId, Entry[]>();
  readonly #chains = new Map<string, number>();
  readonly #committed: Committed[] = [];
  readonly #appliedChains: number[] = [];
  readonly #applied = new Map<MemberId, LogIndex>();
  readonly #commits = new Map<MemberId, LogIndex>();
  readonly #leading = new Map<MemberId, Term>();
  readonly #refused = new Set<string>();
  readonly #readFloors = new Map<number, LogIndex>();
  #newest: { readonly index: LogIndex; readonly configuration: Configuration };

  /**
   * Creates a checker.
   *
   * @param claims All claims that the witness's store has ever held, whether or not a member knows them.
   */
  constructor(
    initialConfiguration: Configuration,
    private readonly claims?: Claims<MemberId>,
  ) {
    this.#newest = { index: 0 as LogIndex, configuration: initialConfiguration };
  }

  /** The newest configuration that any member has applied, and the index of its entry. */
  get newest(): { readonly index: LogIndex; readonly configuration: Configuration } {
    return this.#newest;
  }

  /** The highest index that any leader has committed. */
  get committedIndex(): LogIndex {
    return this.#committed.length as LogIndex;
  }

  get lastCommitted(): Entry | undefined {
    return this.#committed.at(-1)?.entry;
  }

  logOf(member: MemberId): readonly Entry[] {
    return this.#logs.get(member) ?? [];
  }

  #committedUpTo(index: LogIndex): Entry[] {
    if (index > this.committedIndex)
      this.recordViolation("state machine safety", `a snapshot at ${index} is not committed`);
    return this.#committed.slice(0, index).map(({ entry }) => entry);
  }

  recordViolation(rule: Rule, details: string): void {
    this.violations.push({ rule, details });
  }

  /** Records that a member starts with the contents of its disk. */
  started(member: SimulatedMember): void {
    this.#logs.set(member.id, [...this.#committedUpTo(member.disk.compacted.index), ...member.disk.entries]);
    this.#applied.set(member.id, member.disk.applied);
    this.#leading.delete(member.id);
  }

  /** Records that a blocked member is about to get the entries after its applied index once more. */
  resumes(member: SimulatedMember): void {
    this.#applied.set(member.id, member.disk.applied);
  }

  readRequested(id: number): void {
    this.#readFloors.set(id, this.committedIndex);
  }

  commandRefused(data: string): void {
    this.#refused.add(data);
  }

  /**
   * Checks all effects of one turn of `member`. `status` is its status after that turn.
   *
   * @param effects All effects of one turn of `member`. `status` is its status after that turn.
   */
  checkTurn(
    member: SimulatedMember,
    status: RaftStatus,
    effects: readonly RaftEffect[],
    members: readonly SimulatedMember[],
  ): void {
    const ledTerm = this.#leading.get(member.id);
    const { configurationIndex: index, configuration } = member.disk;
    if (index > this.#newest.index) this.#newest = { index, configuration };
    for (const effect of effects) {
      if (effect.kind === "persist") {
        const ledThroughout = status.role === "leader" && ledTerm === status.term;
        if (effect.truncateFrom !== undefined && ledThroughout) {
          this.recordViolation(
            "leader append-only",
            `${nameOf(member.id)} truncates from ${effect.truncateFrom}`,
          );
        }
        if (effect.restart !== undefined && !effect.restart.keepsEntries)
          this.#logs.set(member.id, this.#committedUpTo(effect.restart.snapshot.index));
        this.#checkPersist(member.id, effect.truncateFrom, effect.entries);
      } else if (effect.kind === "install-snapshot") {
        this.#applied.set(member.id, effect.index);
      } else if (effect.kind === "apply") {
        effect.entries.forEach((entry) => this.#checkApply(member.id, entry));
        this.#checkChangesSettled(member, effect.entries.at(-1)!.index, "applies");
      } else if (effect.kind === "send") {
        effect.envelopes.forEach((envelope) => this.#checkSend(member, envelope));
      } else if (effect.kind === "read-ready") {
        effect.ids.forEach((id) => this.#checkRead(id, effect.index));
      }
    }
    if (status.role !== "follower") this.#checkKnowsVoters(member.id, status);
    if (status.role !== "leader") {
      this.#checkFollowerCommit(member.id, status.commit);
      this.#leading.delete(member.id);
      return;
    }
    if (ledTerm !== status.term) this.#checkElection(member.id, status, members);
    this.#leading.set(member.id, status.term);
    for (let index = this.committedIndex + 1; index <= status.commit; index += 1) {
      this.#checkCommit(member.id, status, index as LogIndex, members);
    }
    const appendsChange = effects.some(
      (effect) =>
        effect.kind === "persist" &&
        effect.entries.some(({ type, term }) => type === "configuration" && term === status.term),
    );
    if (appendsChange) this.#checkConfigurationChange(member.id, status);
  }

  /**
   * Checks that a candidate or leader is at most one change behind. Each configuration entry in a log may be
   * in effect elsewhere. Voters that are two entries behind may elect a second leader, but only after a
   * partition at the right moment, which few runs have.
   */
  #checkKnowsVoters(member: MemberId, { role, applied }: RaftStatus): void {
    const ahead = this.logOf(member)
      .slice(applied)
      .filter(({ type }) => type === "configuration");
    if (ahead.length > 1)
      this.recordViolation(
        "candidates know the voters",
        `${nameOf(member)} is ${role}, ${ahead.length} changes behind`,
      );
  }

  #checkElection(
    member: MemberId,
    { term, configuration }: RaftStatus,
    members: readonly SimulatedMember[],
  ): void {
    const hasVotedFor = ({ disk: { hardState } }: SimulatedMember): boolean =>
      hardState.term > term || (hardState.term === term && hardState.vote === member);
    const voters = members.filter(hasVotedFor).map(({ id }) => id);
    if (!isQuorum(configuration, voters, this.claims))
      this.recordViolation(
        "election safety",
        `${nameOf(member)} leads term ${term} by ${voters.length} durable votes`,
      );
    if (!quorumsIntersect(configuration, this.#newest.configuration, this.claims)) {
      this.recordViolation(
        "configurations overlap",
        `${nameOf(member)} is elected by ${describeConfiguration(configuration)}`,
      );
    }
    const other = this.#leaders.get(term);
    if (other !== undefined && other !== member) {
      this.recordViolation("election safety", `${nameOf(other)} and ${nameOf(member)} lead term ${term}`);
    }
    this.#leaders.set(term, member);
    const log = this.logOf(member);
    this.#committed.forEach((committed, position) => {
      if (committed.term < term && log[position]?.chain !== committed.entry.chain) {
        this.recordViolation(
          "leader completeness",
          `${nameOf(member)} leads term ${term} without entry ${position + 1}`,
        );
      }
    });
  }

  #checkPersist(member: MemberId, truncateFrom: LogIndex | undefined, entries: readonly Entry[]): void {
    const log = this.#logs.get(member)!;
    if (truncateFrom !== undefined) {
      for (
        let index = truncateFrom as number;
        index <= Math.min(log.length, this.committedIndex);
        index += 1
      ) {
        if (log[index - 1]?.chain === this.#committed[index - 1]!.entry.chain)
          this.recordViolation("committed stays", `${nameOf(member)} truncates ${index}, which is committed`);
      }
      log.length = truncateFrom - 1;
    }
    for (const entry of entries) {
      log.push(entry);
      const id = `${entry.index}@${entry.term}`;
      const chain = this.#chains.get(id);
      if (chain !== undefined && chain !== entry.chain)
        this.recordViolation("log matching", `${id} at ${nameOf(member)}`);
      this.#chains.set(id, entry.chain);
      const data = Buffer.from(entry.data).toString();
      if (this.#refused.has(data))
        this.recordViolation("refused is in no log", `${data} at ${nameOf(member)}`);
    }
  }

  /** Counts majorities itself, to find mistakes in the core's counting. */
  #checkCommit(
    member: MemberId,
    { term, configuration }: RaftStatus,
    index: LogIndex,
    members: readonly SimulatedMember[],
  ): void {
    const entry = this.logOf(member)[index - 1]!;
    this.#committed.push({ entry, term });
    const holders = members.filter(({ disk }) => disk.hasEntry(index, entry.chain)).map(({ id }) => id);
    if (!isQuorum(configuration, holders, this.claims))
      this.recordViolation(
        "committed is durable on a quorum",
        `${index}@${entry.term} is on ${holders.length} disks`,
      );
  }

  /**
   * A member that isn't the leader may only commit entries that a leader has committed, and must hold them.
   */
  #checkFollowerCommit(member: MemberId, commit: LogIndex): void {
    if (commit === this.#commits.get(member)) return;
    this.#commits.set(member, commit);
    if (commit > 0 && this.logOf(member)[commit - 1]?.chain !== this.#committed[commit - 1]?.entry.chain)
      this.recordViolation("state machine safety", `${nameOf(member)} commits another entry ${commit}`);
  }

  /**
   * A leader may change the membership only after it has committed an entry in its term and applied the
   * change before.
   */
  #checkConfigurationChange(member: MemberId, { term, applied }: RaftStatus): void {
    if (!this.#committed.some(({ entry }) => entry.term === term)) {
      this.recordViolation(
        "one change at a time",
        `${nameOf(member)} changes before a commit in term ${term}`,
      );
    }
    const pending = this.logOf(member).filter(
      ({ type, index }) => type === "configuration" && index > applied,
    );
    if (pending.length > 1) {
      this.recordViolation(
        "one change at a time",
        `${nameOf(member)} has ${pending.length} at once in term ${term}`,
      );
    }
  }

  #checkApply(member: MemberId, entry: Entry): void {
    const expected = this.#applied.get(member)! + 1;
    if (entry.index !== expected) {
      this.recordViolation(
        "state machine safety",
        `${nameOf(member)} applies ${entry.index}, not ${expected}`,
      );
    }
    this.#applied.set(member, entry.index);
    const chain = (this.#appliedChains[entry.index] ??= entry.chain);
    if (chain !== entry.chain) {
      this.recordViolation("state machine safety", `${nameOf(member)} applies another entry ${entry.index}`);
    }
  }

  #checkSend(member: SimulatedMember, envelope: Envelope): void {
    const { id, disk } = member;
    const { message } = envelope;
    if (!isBackedBy(disk, id, envelope))
      this.recordViolation("revealed is durable", `${nameOf(id)} sends ${describeMessage(message)}`);
    if (message.kind === "append" || message.kind === "heartbeat")
      this.#checkChangesSettled(member, message.commit, "tells");
    else if ((message.kind === "pre-vote" || message.kind === "pre-vote-response") && message.committed)
      this.#checkChangesSettled(member, message.committed.index, "hints");
  }

  /**
   * No member may act on a configuration change whose commit it could forget in a crash. Changes inside a
   * snapshot are safe, because other members know them for good.
   */
  #checkChangesSettled({ id, disk, raft }: SimulatedMember, upTo: LogIndex, action: string): void {
    if (upTo <= disk.durableCommit) return;
    for (const { index, type } of this.logOf(id).slice(
      Math.max(disk.durableCommit, raft.status().compacted),
      upTo,
    ))
      if (type === "configuration")
        this.recordViolation(
          "changes are settled",
          `${nameOf(id)} ${action} ${upTo}, but may forget the commit of ${index}`,
        );
  }

  #checkRead(id: number, index: LogIndex): void {
    const floor = this.#readFloors.get(id)!;
    if (index < floor)
      this.recordViolation("linearizable reads", `read ${id} at ${index}, but ${floor} was committed before`);
  }
}

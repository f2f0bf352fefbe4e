import { parseHexId, seededPrng, utf8 } from "@quorate/base";
import { crcChainHash } from "../src/chain-hash";
import type { RaftEffect } from "../src/effect";
import type { RaftInput } from "../src/input";
import type { Envelope, Message } from "../src/message";
import { RAFT_DEFAULTS } from "../src/options";
import { Raft } from "../src/raft";
import type { RaftStatus } from "../src/status";
import type { Configuration, Entry, EntryId, LogIndex, MemberId, Term } from "../src/types";
import { configurationAfter, configurationData } from "./configuration-data";
import { idAt, createLog } from "./log-fixtures";
import type { ConfigurationChange } from "../src/configuration/change";

type OfKind<Kind extends Message["kind"]> = Extract<Message, { kind: Kind }>;
type EffectOfKind<Kind extends RaftEffect["kind"]> = Extract<RaftEffect, { kind: Kind }>;

export interface LoneMemberOptions {
  /** Default: 1. */
  readonly id?: number;
  readonly voters?: number;
  readonly learners?: readonly number[];
  /** The terms of the entries in its log. */
  readonly terms?: readonly number[];
  readonly log?: readonly Entry[];
  readonly term?: number;
  readonly vote?: number;
  readonly commit?: number;
  readonly applied?: number;
  /** The newest entry that its log has lost. */
  readonly repairUntil?: EntryId | undefined;
  readonly seed?: number;
  readonly uncommittedBytesMax?: number;
  readonly applyBytesMax?: number;
  readonly logKeepBytesMax?: number;
  readonly pendingReadsMax?: number;
}

export const member = (id: number): MemberId => parseHexId(id.toString(16)) as MemberId;
export const term = (value: number): Term => value as Term;
export const logIndex = (index: number): LogIndex => index as LogIndex;

/**
 * One member alone: the test plays the other members. Its disk and state machine complete everything at once,
 * unless `defersWrites` or `defersApplies` is set. Its effects are kept until the test takes them.
 */
export class LoneMember {
  readonly raft: Raft;
  /** True: writes complete only when the test calls `persist`, and entries are applied only on `apply`. */
  defersWrites = false;
  defersApplies = false;
  #writes: number[] = [];
  #applies: (readonly Entry[])[] = [];
  #effects: RaftEffect[] = [];
  #configuration: Configuration;
  #nextId = 1;

  constructor(options: LoneMemberOptions = {}) {
    const voters = options.voters ?? 3;
    const log = options.log ?? createLog(options.terms ?? []);
    const incoming = Array.from({ length: voters }, (_, index) => member(index + 1));
    const learners = (options.learners ?? []).map(member);
    this.#configuration = {
      incoming: incoming.filter((id) => !learners.includes(id)),
      outgoing: [],
      learners,
    };
    this.raft = new Raft(
      {
        ...RAFT_DEFAULTS,
        memberId: member(options.id ?? 1),
        applyBytesMax: options.applyBytesMax ?? RAFT_DEFAULTS.applyBytesMax,
        logKeepBytesMax: options.logKeepBytesMax ?? RAFT_DEFAULTS.logKeepBytesMax,
        pendingReadsMax: options.pendingReadsMax ?? RAFT_DEFAULTS.pendingReadsMax,
        uncommittedBytesMax: options.uncommittedBytesMax ?? RAFT_DEFAULTS.uncommittedBytesMax,
      },
      {
        hardState: {
          term: term(options.term ?? log.at(-1)?.term ?? 0),
          vote: options.vote === undefined ? undefined : member(options.vote),
          commit: logIndex(options.commit ?? 0),
        },
        configuration: this.#configuration,
        compacted: idAt([], 0),
        compactedChain: 0,
        termRuns: log
          .filter((entry, index) => entry.term !== log[index - 1]?.term)
          .map(({ index }) => idAt(log, index)),
        tail: log,
        applied: logIndex(options.applied ?? 0),
        repairUntil: options.repairUntil,
      },
      { prng: seededPrng(options.seed ?? 1), chainHash: crcChainHash },
    );
    this.#runEffects();
  }

  get status(): RaftStatus {
    return this.raft.status();
  }

  step(...inputs: readonly RaftInput[]): void {
    for (const input of inputs) this.raft.step(input);
    this.#runEffects();
  }

  tick(count = 1): void {
    for (let ticked = 0; ticked < count; ticked += 1) this.step({ kind: "tick" });
  }

  /**
   * Ticks until it stops being a follower.
   *
   * @returns The number of ticks.
   */
  tickUntilCampaign(): number {
    for (let ticks = 1; ticks <= 2 * RAFT_DEFAULTS.electionTimeoutTicks; ticks += 1) {
      this.tick();
      if (this.status.role !== "follower") return ticks;
    }
    return Infinity;
  }

  receive(from: number, message: Message, incarnation = 1): void {
    this.step({ kind: "receive", from: member(from), incarnation, message });
  }

  propose(text: string, expectedTerm: number = this.status.term): number {
    const id = this.#nextId++;
    this.step({ kind: "propose", id, expectedTerm: term(expectedTerm), data: utf8(text) });
    return id;
  }

  change(change: ConfigurationChange): number {
    const id = this.#nextId++;
    const data = configurationData(change);
    this.step({ kind: "propose-configuration", id, expectedTerm: this.status.term, data });
    return id;
  }

  read(): number {
    const id = this.#nextId++;
    this.step({ kind: "read-index", id });
    return id;
  }

  /** Makes it the leader of the next term, with the votes of `voters`. */
  elect(...voters: readonly number[]): void {
    this.becomeCandidate(...voters);
    for (const voter of voters)
      this.receive(voter, { kind: "vote-response", term: this.status.term, granted: true });
  }

  /** Makes it a candidate of the next term, with the pre-votes of `voters`. */
  becomeCandidate(...voters: readonly number[]): void {
    this.tickUntilCampaign();
    for (const voter of voters) {
      if (this.status.role !== "pre-candidate") return;
      this.preVote(voter, true);
    }
  }

  preVote(from: number, granted: boolean): void {
    const { term: currentTerm } = this.status;
    this.receive(from, {
      kind: "pre-vote-response",
      term: term(currentTerm + 1),
      granted,
      committed: undefined,
    });
  }

  acknowledge(from: number, match: number, round = 0): void {
    const outcome = { kind: "accepted", match: logIndex(match) } as const;
    this.receive(from, { kind: "append-response", term: this.status.term, round, outcome });
  }

  persist(count = 1): void {
    for (const id of this.#writes.splice(0, count)) this.step({ kind: "persisted", id });
  }

  apply(): void {
    const entries = this.#applies.shift();
    if (entries === undefined) return;
    const index = entries.at(-1)!.index;
    const changes = entries.some(({ type }) => type === "configuration");
    if (changes) this.#configuration = configurationAfter(this.#configuration, entries);
    this.step({ kind: "applied", index, ...(changes ? { configuration: this.#configuration } : {}) });
  }

  /** Takes the messages of one kind that it has sent. */
  sent<Kind extends Message["kind"]>(kind: Kind): { readonly to: number; readonly message: OfKind<Kind> }[] {
    return this.#envelopes
      .filter(({ message }) => message.kind === kind)
      .map(({ to, message }) => ({ to: Number(to), message: message as OfKind<Kind> }));
  }

  /** Returns its effects of one kind since the last `clear`. */
  effectsOfKind<Kind extends RaftEffect["kind"]>(kind: Kind): EffectOfKind<Kind>[] {
    return this.#effects.filter((effect) => effect.kind === kind) as EffectOfKind<Kind>[];
  }

  /** Forgets all effects so far. */
  clear(): void {
    this.#effects = [];
  }

  get #envelopes(): Envelope[] {
    return this.effectsOfKind("send").flatMap(({ envelopes }) => envelopes);
  }

  #runEffects(): void {
    for (const effect of this.raft.takeEffects()) {
      this.#effects.push(effect);
      if (effect.kind === "persist") this.#writes.push(effect.id);
      if (effect.kind === "apply") this.#applies.push(effect.entries);
    }
    if (!this.defersWrites && this.#writes.length > 0) this.persist();
    if (!this.defersApplies && this.#applies.length > 0) this.apply();
  }
}

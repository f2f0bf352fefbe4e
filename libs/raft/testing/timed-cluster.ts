import { seededPrng, utf8 } from "@quorate/base";
import type { ConfigurationChange } from "../src/configuration/change";
import type { RaftEffect } from "../src/effect";
import type { RaftInput } from "../src/input";
import { RAFT_DEFAULTS } from "../src/options";
import type { RaftStatus } from "../src/status";
import type { MemberId, Term } from "../src/types";
import { configurationData } from "./configuration-data";
import { SimulatedMember } from "./simulated-member";
import { WitnessStore, type WitnessRequest } from "./witness-store";

/** Longer than any wait of the core. */
const TICKS_MAX = 1000;

export function toMemberId(number: number): MemberId {
  return BigInt(number) as MemberId;
}

/**
 * Voters with a witness and the default timeouts, whose messages and disks take no time. Member 1 leads, and
 * a further member waits.
 */
export class TimedCluster {
  readonly store = new WitnessStore();
  readonly members: readonly SimulatedMember[];
  readonly requests: WitnessRequest[] = [];
  /** The members whose disks don't sync. */
  readonly stalled = new Set<number>();
  /** The time until a request reaches the store. After `Infinity`, the shell reports a failure at once. */
  storeTicks = 0;
  /** What the shell says with each response. */
  headStartTicks: number | undefined;
  isPartitioned: (from: number, to: number) => boolean = () => false;
  #now = 0;
  readonly #scheduled: { readonly dueAt: number; readonly to: number; readonly input: () => RaftInput }[] =
    [];

  constructor(voters: number, seed = 1) {
    const ids = Array.from({ length: voters + 1 }, (_, index) => toMemberId(index + 1));
    const configuration = {
      incoming: ids.slice(0, -1),
      outgoing: [],
      learners: [],
      incomingObject: this.store.create(),
    };
    const options = {
      ...RAFT_DEFAULTS,
      initialLeaderlessTicks: RAFT_DEFAULTS.electionTimeoutTicks,
      configuration,
      tailMax: Infinity,
    };
    const prng = seededPrng(seed);
    this.members = ids.map(
      (memberId) =>
        new SimulatedMember(
          { ...options, memberId },
          { prng, observe: (effect) => this.#perform(Number(memberId), effect) },
        ),
    );
    for (const member of this.members) member.start();
    this.step(1, { kind: "campaign", term: 0 as Term });
    this.advance(50 + seed);
  }

  member(number: number): SimulatedMember {
    return this.members[number - 1]!;
  }

  status(number: number): RaftStatus {
    return this.member(number).raft.status();
  }

  step(number: number, input: RaftInput): void {
    this.member(number).step(input);
    this.#settle();
  }

  /** Proposes a change with a new object. */
  change(leader: number, change: ConfigurationChange): void {
    const data = configurationData(change, this.store.create());
    this.step(leader, { kind: "propose-configuration", id: 1, expectedTerm: this.status(leader).term, data });
  }

  /**
   * Proposes a write.
   *
   * @returns True if it is committed at once.
   */
  tryWrite(number: number): boolean {
    const { term, last } = this.status(number);
    this.step(number, { kind: "propose", id: 1, expectedTerm: term, data: utf8("write") });
    return this.status(number).commit > last.index;
  }

  advance(ticks: number): void {
    for (let left = ticks; left > 0; left -= 1) {
      this.#now += 1;
      for (const member of this.members) if (member.running) member.step({ kind: "tick" });
      this.#settle();
    }
  }

  /**
   * Advances time until a condition holds, and returns the ticks that this took, or `Infinity` if it never
   * does.
   *
   * @returns `Infinity` if it never happens.
   */
  ticksUntil(condition: () => boolean): number {
    for (let ticks = 0; ticks < TICKS_MAX; ticks += 1) {
      if (condition()) return ticks;
      this.advance(1);
    }
    return Infinity;
  }

  #perform(from: number, effect: RaftEffect): void {
    if (effect.kind === "ask-witness") return this.#requestWitness(from, effect);
    if (effect.kind !== "send") return;
    const { id, disk } = this.member(from);
    for (const { to, message } of effect.envelopes) {
      const input = { kind: "receive", from: id, incarnation: disk.incarnation, message } as const;
      if (!this.isPartitioned(from, Number(to)))
        this.#scheduled.push({ dueAt: this.#now, to: Number(to), input: () => input });
    }
  }

  #requestWitness(to: number, request: WitnessRequest): void {
    this.requests.push(request);
    const failure = { kind: "witness-answered", object: request.object, state: { kind: "unknown" } } as const;
    if (this.storeTicks === Infinity) this.#scheduled.push({ dueAt: this.#now, to, input: () => failure });
    else {
      const { headStartTicks } = this;
      const input = (): RaftInput => ({
        ...this.store.respond(request),
        ...(headStartTicks !== undefined && { headStartTicks }),
      });
      this.#scheduled.push({ dueAt: this.#now + this.storeTicks, to, input });
    }
  }

  #settle(): void {
    for (;;) {
      for (const member of this.members)
        while ((!this.stalled.has(Number(member.id)) && member.completeWrite()) || member.completeApply());
      const next = this.#scheduled.findIndex(({ dueAt: at }) => at <= this.#now);
      if (next < 0) return;
      const due = this.#scheduled.splice(next, 1)[0]!;
      const input = due.input();
      if (this.member(due.to).running) this.member(due.to).step(input);
    }
  }
}

import {
  RAFT_DEFAULTS,
  type Configuration,
  type LogIndex,
  type MemberId,
  type RaftEffect,
  type RaftInput,
} from "@quorate/raft";
import { SimulatedMember } from "../../../libs/raft/testing/simulated-member";

/** What can happen to one member. */
export type Event =
  RaftInput | { readonly kind: "time-out" | "apply-slowly" | "apply-change" | "stall" | "sync" | Crash };
/**
 * "crash-and-replay" loses the applied state. The member notices "lose-entry", and doesn't notice
 * "lose-disk".
 */
export type Crash = "crash" | "crash-and-replay" | "lose-entry" | "lose-disk";

export const TIMEOUT_TICKS = 2;

/**
 * The real core, with a shell that does its work at once. Faults may hold back its syncs, or its applying of
 * changes of the members.
 */
export class SearchedMember {
  member: SimulatedMember;
  isStalled = false;
  appliesSlowly = false;
  readonly #effects: RaftEffect[] = [];

  constructor(
    private readonly memberId: MemberId,
    private readonly bootstrap: Configuration,
  ) {
    this.member = this.#emptyMember();
    this.member.start();
  }

  /** @throws {InvariantError} */
  take(event: Event): RaftEffect[] {
    this.#happen(event);
    while (this.#work());
    return this.#effects.splice(0);
  }

  #happen(event: Event): void {
    const { kind } = event;
    if (kind === "time-out") this.#timeOut();
    else if (kind === "apply-slowly") this.appliesSlowly = true;
    else if (kind === "apply-change") this.member.completeApply();
    else if (kind === "stall" || kind === "sync") this.isStalled = kind === "stall";
    else if (kind === "crash" || kind === "crash-and-replay" || kind === "lose-entry" || kind === "lose-disk")
      this.#restart(kind);
    else this.#input(event as RaftInput);
  }

  /** A follower that hears its leader refuses all candidates, and here no time passes that would end this. */
  #input(input: RaftInput): void {
    const { leader, term } = this.member.raft.status();
    if (input.kind === "receive" && input.message.kind === "pre-vote" && leader !== undefined)
      this.member.step({ kind: "leader-lost", leader, term });
    this.member.step(input);
  }

  #work(): boolean {
    const { member } = this;
    if ((!this.isStalled && member.completeWrite()) || member.completeFetch()) return true;
    return (
      member.applies.peek()?.every(({ type }) => !this.appliesSlowly || type !== "configuration") === true &&
      member.completeApply()
    );
  }

  /** Ticks leave traces in many counters, so they are used only where no other input has their effect. */
  #timeOut(): void {
    const { role, leader, term } = this.member.raft.status();
    if (role === "follower" || role === "pre-candidate")
      return this.member.step(
        { kind: "leader-lost", leader: leader ?? this.memberId, term },
        { kind: "campaign", term },
      );
    this.member.step(...Array.from({ length: TIMEOUT_TICKS + 1 }, () => ({ kind: "tick" }) as const));
  }

  #restart(crash: Crash): void {
    const { disk } = this.member;
    this.member.crash(crash === "crash-and-replay" ? (0 as LogIndex) : disk.applied);
    if (crash === "lose-entry") disk.lose(1);
    if (crash === "lose-disk") this.member = this.#emptyMember();
    this.isStalled = false;
    this.member.start();
  }

  #emptyMember(): SimulatedMember {
    const times = { electionTimeoutTicks: TIMEOUT_TICKS, initialLeaderlessTicks: TIMEOUT_TICKS };
    return new SimulatedMember(
      {
        ...RAFT_DEFAULTS,
        ...times,
        memberId: this.memberId,
        configuration: this.bootstrap,
        tailMax: Infinity,
      },
      { prng: { next: () => 0 }, observe: (effect) => void this.#effects.push(effect) },
    );
  }
}

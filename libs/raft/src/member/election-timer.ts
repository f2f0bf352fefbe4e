import { type Prng, randomInteger } from "@quorate/base";
import type { RaftOptions } from "../options";

/**
 * Counts the ticks since the last message from a leader. After the randomised election timeout, the member
 * campaigns. After the minimum election timeout, it may vote for other candidates.
 */
export class ElectionTimer {
  readonly #minimumTimeoutTicks: number;
  readonly #prng: Prng;
  #elapsedTicks = 0;
  #timeoutTicks: number;
  /**
   * Whether a leader is assumed to exist. It starts as true, because a member may have heard from a leader
   * just before its restart.
   */
  #hasLeaderContact = true;
  #ticksSinceLeaderContact: number;

  constructor(
    {
      electionTimeoutTicks,
      initialLeaderlessTicks = 0,
    }: Pick<RaftOptions, "electionTimeoutTicks" | "initialLeaderlessTicks">,
    dependencies: { readonly prng: Prng },
  ) {
    this.#minimumTimeoutTicks = electionTimeoutTicks;
    this.#ticksSinceLeaderContact = initialLeaderlessTicks;
    this.#prng = dependencies.prng;
    this.#timeoutTicks = this.#randomTimeout();
  }

  /**
   * True if a leader was heard within the minimum timeout. The member then refuses votes and pre-votes
   * (thesis §6.4.1, §4.2.3).
   */
  get isLeaderSticky(): boolean {
    return this.#hasLeaderContact && this.#ticksSinceLeaderContact < this.#minimumTimeoutTicks;
  }

  get expired(): boolean {
    return this.#elapsedTicks >= this.#timeoutTicks;
  }

  tick(): void {
    this.#elapsedTicks += 1;
    this.#ticksSinceLeaderContact += 1;
  }

  /** A message from the current leader arrived. */
  onLeaderContact(): void {
    this.#elapsedTicks = 0;
    this.#hasLeaderContact = true;
    this.#ticksSinceLeaderContact = 0;
  }

  /** There is no leader any more: it resigned, or a message showed a newer term. */
  onLeaderLost(): void {
    this.#hasLeaderContact = false;
  }

  /** Starts a new timeout with a new random length. */
  restart(): void {
    this.#elapsedTicks = 0;
    this.#timeoutTicks = this.#randomTimeout();
  }

  #randomTimeout(): number {
    return randomInteger(this.#prng, this.#minimumTimeoutTicks, 2 * this.#minimumTimeoutTicks - 1);
  }
}

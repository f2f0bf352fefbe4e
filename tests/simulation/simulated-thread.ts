import { type Actor, type ActorRef, type Clock, type Prng, randomChance, randomInteger } from "@quorate/base";
import { StorageWriteError } from "@quorate/storage";

export interface ThreadSpeed {
  /** The maximum duration of a turn in milliseconds. The minimum is 0. */
  readonly turnMsMax: number;
  /**
   * The probability of a stall in each turn, and its maximum length. Simulates a disk that syncs for seconds.
   */
  readonly stallChance: number;
  readonly stallMsMax: number;
}

/**
 * A simulated thread. Messages that arrive during a turn wait and share the next turn. After `kill`,
 * unfinished work is lost and has no effect.
 */
export class SimulatedThread<M> implements ActorRef<M> {
  #waiting: M[] = [];
  #busy = false;
  #dead = false;
  /** True while its disk doesn't answer. */
  #hung = false;
  /** The messages of a turn that waits for the disk. */
  #blockedMessages: readonly M[] | undefined;

  constructor(
    private readonly speed: ThreadSpeed,
    private readonly dependencies: {
      readonly actor: Actor<M>;
      readonly clock: Clock;
      readonly prng: Prng;
      /** True if there are no more stalls. */
      readonly haveStallsEnded: () => boolean;
      /** A write failed, so the process must end. */
      readonly failed: (error: StorageWriteError) => void;
    },
  ) {}

  tell(message: M): void {
    if (this.#dead) return;
    this.#waiting.push(message);
    if (!this.#busy) this.#begin();
  }

  kill(): void {
    this.#dead = true;
    this.#waiting = [];
  }

  /** Turns don't complete until `release`. */
  hold(): void {
    this.#hung = true;
  }

  release(): void {
    this.#hung = false;
    const blocked = this.#blockedMessages;
    if (blocked === undefined) return;
    this.#blockedMessages = undefined;
    this.dependencies.clock.setTimer(0, () => this.#turn(blocked));
  }

  #begin(): void {
    this.#busy = true;
    const messages = this.#waiting;
    this.#waiting = [];
    this.dependencies.clock.setTimer(this.#turnMs(), () => this.#turn(messages));
  }

  #turn(messages: readonly M[]): void {
    if (this.#dead) return;
    if (this.#hung) {
      this.#blockedMessages = messages;
      return;
    }
    try {
      for (const message of messages) this.dependencies.actor.receive(message);
      this.dependencies.actor.turnEnded?.();
    } catch (error) {
      if (error instanceof StorageWriteError) return this.dependencies.failed(error);
      throw error;
    }
    this.#busy = false;
    if (this.#waiting.length > 0) this.#begin();
  }

  #turnMs(): number {
    const { turnMsMax, stallChance, stallMsMax } = this.speed;
    const { prng, haveStallsEnded } = this.dependencies;
    if (stallChance > 0 && !haveStallsEnded() && randomChance(prng, stallChance))
      return randomInteger(prng, 1, stallMsMax);
    return randomInteger(prng, 0, turnMsMax * 1000) / 1000;
  }
}

import { type Prng, randomChance, randomInteger } from "@quorate/base";
import type { Envelope } from "../../src/message";
import type { MemberId } from "../../src/types";
import type { FaultMix } from "./fault-mix";

export interface InTransit extends Envelope {
  readonly from: MemberId;
  readonly incarnation: number;
}

/**
 * The maximum number of messages in transit. Beyond it, the oldest are lost. The same limit applies to late
 * messages.
 */
const IN_TRANSIT_MAX = 150;

/** Loses, repeats, reorders and delays messages, and creates partitions. */
export class RandomNetwork {
  readonly #mix: FaultMix;
  readonly #prng: Prng;
  #inTransit: InTransit[] = [];
  #late: InTransit[] = [];
  /** Pairs "from>to" whose messages are lost. */
  readonly #blocked = new Set<string>();

  constructor(mix: FaultMix, dependencies: { readonly prng: Prng }) {
    this.#mix = mix;
    this.#prng = dependencies.prng;
  }

  send(from: MemberId, incarnation: number, envelopes: readonly Envelope[]): void {
    for (const envelope of envelopes) this.#inTransit.push({ ...envelope, from, incarnation });
    this.#inTransit = this.#inTransit.slice(-IN_TRANSIT_MAX);
  }

  /** Delivers the message much later, or never. */
  delay(message: InTransit): void {
    this.#late.push(message);
    this.#late = this.#late.slice(-IN_TRANSIT_MAX);
  }

  /** Returns the next messages to deliver: a very late one, one in transit, both, or none. */
  take(): InTransit[] {
    const { loss, duplication, reordering, delay } = this.#mix;
    const arriving: InTransit[] = [];
    if (this.#late.length > 0 && randomChance(this.#prng, Math.max(delay, 0.01) / 2))
      arriving.push(...this.#late.splice(randomInteger(this.#prng, 0, this.#late.length - 1), 1));
    const count = this.#inTransit.length;
    if (count === 0) return this.#dropBlocked(arriving);
    const index = randomChance(this.#prng, reordering) ? randomInteger(this.#prng, 0, count - 1) : 0;
    const message = this.#inTransit[index]!;
    if (!randomChance(this.#prng, duplication)) this.#inTransit.splice(index, 1);
    if (randomChance(this.#prng, delay)) this.delay(message);
    else if (!randomChance(this.#prng, loss)) arriving.push(message);
    return this.#dropBlocked(arriving);
  }

  /** Returns all messages in transit, without any faults. */
  takeAll(): InTransit[] {
    const messages = this.#inTransit;
    this.#inTransit = [];
    return this.#dropBlocked(messages);
  }

  get isPartitioned(): boolean {
    return this.#blocked.size > 0;
  }

  heal(): void {
    this.#blocked.clear();
  }

  /** Removes all partitions, isolates one member, or blocks some single directions. */
  partition(members: readonly MemberId[], isolated: MemberId): void {
    this.heal();
    const kind = randomInteger(this.#prng, 0, 2);
    if (kind === 0) return;
    for (const from of members) {
      for (const to of members) {
        const isBlocked = kind === 1 ? from === isolated || to === isolated : randomChance(this.#prng, 0.3);
        if (isBlocked) this.#blocked.add(`${from}>${to}`);
      }
    }
  }

  #dropBlocked(messages: readonly InTransit[]): InTransit[] {
    return messages.filter(({ from, to }) => !this.#blocked.has(`${from}>${to}`));
  }
}

import { copyBytes, randomChance, randomInteger, type Clock, type Prng, type Scheduler } from "@quorate/base";
import type { LinkReceiver } from "../src/broker-link";
import type { Headers } from "../src/transport";
import type { ChannelSecret, PeerChannel, PeerChannels } from "../src/direct/peer-channels";
import { TransitQueue, type PoisonedBuffer } from "./transit-queue";
import type { FaultPlan } from "./network-faults";

export interface MemoryChannelsDependencies {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly faults: FaultPlan;
  readonly poisonedBuffer: PoisonedBuffer;
}

interface ExpectedChannel {
  readonly key: Uint8Array;
  readonly accepted: (channel: PeerChannel) => void;
}

/**
 * Direct connections in memory. They have the delays and partitions of the network between the same names. A
 * connection that a partition hits is dead for good, and neither side is notified. `breakChance` closes a
 * connection and notifies both sides.
 */
export class MemoryChannels {
  /** The channels that are expected, by the name of their process, and then by the id of their secret. */
  readonly #expected = new Map<string, Map<string, ExpectedChannel>>();
  readonly #endpoints = new Set<MemoryChannel>();

  constructor(private readonly dependencies: MemoryChannelsDependencies) {}

  /** The channels of the process or host `name`. */
  of(name: string): PeerChannels {
    return {
      addresses: [name],
      reachableAt: () => {},
      expect: ({ id, key }, accepted) => {
        const expected = this.#expected.get(name) ?? new Map<string, ExpectedChannel>();
        this.#expected.set(name, expected.set(id, { key, accepted }));
        return { cancel: () => void expected.delete(id) };
      },
      dial: ([to = ""], secret, done) => {
        this.#afterDelay(name, to, () => this.#connect(name, to, secret, done));
      },
    };
  }

  /** Ends the channels of `name` like a crash of its process: only the other sides are told. */
  crash(name: string): void {
    this.#expected.delete(name);
    for (const end of [...this.#endpoints]) if (end.name === name) end.close();
  }

  #connect(
    from: string,
    to: string,
    { id, key }: ChannelSecret,
    done: (channel: PeerChannel | undefined) => void,
  ): void {
    const expected = this.#expected.get(to)?.get(id);
    const isKnown = expected !== undefined && Buffer.from(expected.key).equals(key);
    if (!isKnown || this.dependencies.faults.isCut(from, to)) return done(undefined);
    const forget = (end: MemoryChannel): void => void this.#endpoints.delete(end);
    const dialingEnd = new MemoryChannel(from, this.dependencies, forget);
    const acceptingEnd = new MemoryChannel(to, this.dependencies, forget);
    dialingEnd.other = acceptingEnd;
    acceptingEnd.other = dialingEnd;
    this.#endpoints.add(dialingEnd).add(acceptingEnd);
    this.#afterDelay(to, from, () => done(dialingEnd)); // before anything that the other side sends
    expected.accepted(acceptingEnd);
  }

  #afterDelay(from: string, to: string, task: () => void): void {
    this.dependencies.clock.setTimer(this.dependencies.faults.faultsOf(from, to).delayMs.min, task);
  }
}

class MemoryChannel implements PeerChannel {
  readonly isFull = false;
  other!: MemoryChannel;
  readonly #transit: TransitQueue;
  #receive: LinkReceiver = () => {};
  #ended: () => void = () => {};
  #isOver = false;
  #isDead = false;

  constructor(
    readonly name: string,
    private readonly dependencies: MemoryChannelsDependencies,
    private readonly forget: (end: MemoryChannel) => void,
  ) {
    this.#transit = new TransitQueue(dependencies.clock, dependencies.scheduler);
  }

  attach(receive: LinkReceiver, ended: () => void): void {
    this.#receive = receive;
    this.#ended = ended;
  }

  send(subject: string, payload: Uint8Array, reply: string | undefined, headers: Headers | undefined): void {
    const { faults, prng, poisonedBuffer } = this.dependencies;
    const { breakChance } = faults.faultsOf(this.name, this.other.name);
    if (breakChance > 0 && randomChance(prng, breakChance)) {
      this.close();
      return this.dependencies.scheduler.post(() => this.#end());
    }
    const copy = copyBytes(payload);
    this.#transmit((to) => {
      poisonedBuffer.withView(copy, (view) =>
        to.#receive({ subject, payload: view, reply, headers, noResponders: false }),
      );
    });
  }

  close(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.forget(this);
    this.#transmit((to) => to.#end());
  }

  #end(): void {
    this.#isOver = true;
    this.forget(this);
    const ended = this.#ended;
    this.#ended = () => {};
    ended();
  }

  #transmit(deliver: (to: MemoryChannel) => void): void {
    const { faults, prng, clock } = this.dependencies;
    const { name, other } = this;
    const { min, max } = faults.faultsOf(name, other.name).delayMs;
    const clogMs = Math.max(0, faults.clogUntil(name, other.name) - clock.now());
    const delayMs = min + (max > min ? randomInteger(prng, 0, Math.round((max - min) * 1000)) / 1000 : 0);
    this.#transit.send(clogMs + delayMs, () => {
      this.#isDead ||= faults.isCut(name, other.name);
      if (!this.#isDead && !other.#isOver) deliver(other);
    });
  }
}

import {
  EMPTY_BYTES,
  invariant,
  randomChance,
  randomInteger,
  type Clock,
  type Prng,
  type Scheduler,
} from "@quorate/base";
import type { BrokerLink, DirectLinkProvider } from "../src/broker-link";
import { DirectLink, type DirectLinkOptions } from "../src/direct/direct-link";
import type { Transport } from "../src/transport";
import { TransportCore, type TransportCoreOptions } from "../src/core/transport-core";
import { TransitQueue, PoisonedBuffer } from "./transit-queue";
import { MemoryLink, type RoutedMessage, type MemoryBroker } from "./memory-link";
import { MemoryChannels } from "./memory-channels";
import { FaultPlan, type NetworkFaults } from "./network-faults";
import { SubscriptionTable, type TableEntry } from "./subscription-table";

export interface MemoryNetworkOptions extends TransportCoreOptions {
  /**
   * The faults at the start and after `heal`. Default: none, so messages arrive without delay, each in a
   * scheduler task of its own.
   */
  readonly faults?: Partial<NetworkFaults>;
  /** Clients also connect to each other directly. Default: all messages go through the broker. */
  readonly direct?: DirectLinkOptions;
  /** The number of sent messages kept for {@link MemoryNetwork.replay}. Default 0. */
  readonly replayBufferSize?: number;
}

export interface MemoryNetworkDependencies {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
}

/**
 * A broker and its network in memory. The same seed, clock and calls give the same deliveries in the same
 * order. It can delay, lose, duplicate and reorder messages, cut one direction, and drop connections.
 */
export class MemoryNetwork {
  /**
   * The current faults, which may be changed at any time. Messages in transit keep their delay, but a
   * partition loses them.
   */
  readonly faults: FaultPlan;
  readonly #clients = new Map<MemoryLink, TransportCore>();
  readonly #transitQueues = new Map<MemoryLink, Map<MemoryLink, TransitQueue>>();
  readonly #subscriptions = new SubscriptionTable<MemoryLink>();
  readonly #poisonedBuffer = new PoisonedBuffer();
  readonly #broker: MemoryBroker;
  readonly #channels: MemoryChannels;
  /**
   * A sample of the messages from the whole run. When the array is full, every second one is removed, and
   * from then on only half as many are added.
   */
  #sent: SentMessage[] = [];
  #sentStride = 1;
  #sentCount = 0;
  #connects = 0;

  constructor(
    private readonly options: MemoryNetworkOptions,
    private readonly dependencies: MemoryNetworkDependencies,
  ) {
    this.faults = new FaultPlan(options.faults);
    this.#channels = new MemoryChannels({
      ...dependencies,
      faults: this.faults,
      poisonedBuffer: this.#poisonedBuffer,
    });
    this.#broker = {
      clock: dependencies.clock,
      scheduler: dependencies.scheduler,
      subscriptions: this.#subscriptions,
      route: (from, envelope) => this.#route(from, envelope),
      forget: (link) => this.#forget(link),
      survivesDisconnect: () => happens(dependencies.prng, this.faults.everywhere.outliveChance),
    };
  }

  /**
   * @param name The process or host. Several connections with the same name have the same faults.
   * @param directLink Carries some of the messages without this broker.
   */
  connect(name: string, directLink?: DirectLinkProvider): Transport {
    const link = new MemoryLink({ name, number: this.#connects }, this.#broker);
    this.#connects += 1;
    const direct = this.#directLink(link);
    const combinedLink = directLink?.wrap(direct) ?? direct;
    const client = new TransportCore(this.options, { ...this.dependencies, link: combinedLink });
    this.#clients.set(link, client);
    return client;
  }

  /** Breaks the broker connections of `name`. Messages in transit from and to it are lost. */
  disconnect(name: string): void {
    for (const link of this.#linksNamed(name)) link.disconnect();
  }

  /** Connects `name` again, with its subscriptions. */
  reconnect(name: string): void {
    for (const link of this.#linksNamed(name)) link.reconnect();
  }

  /** Ends the connections of `name` like a crash of the process, without callbacks. */
  crash(name: string): void {
    for (const link of this.#linksNamed(name)) {
      this.#clients.get(link)?.abandon();
      link.crash();
    }
    this.#channels.crash(name);
  }

  /**
   * Sends old messages again, as if a buffer had kept them, to the current subscribers.
   *
   * @param from The age of the first one: 0 is the oldest kept message, 1 the newest.
   * @returns The number of messages.
   */
  replay(from: number, count: number): number {
    const first = Math.floor(from * this.#sent.length);
    const stale = this.#sent.slice(first, first + count);
    for (const { from: sender, envelope } of stale) {
      for (const to of this.#subscriptions.receivers(envelope.subject, this.dependencies.prng)) {
        if (this.faults.isCut(sender.name, to.client.name)) continue;
        const deliver = this.#createDelivery(sender, to, envelope, { outlives: true });
        this.#transitQueue(sender, to.client).send(0, deliver);
      }
    }
    return stale.length;
  }

  /** Ends all faults and cuts, and reconnects all clients. */
  heal(): void {
    this.faults.clear();
    for (const link of [...this.#clients.keys()]) link.reconnect();
  }

  #directLink(link: MemoryLink): BrokerLink {
    const { direct } = this.options;
    if (direct === undefined) return link;
    const { clock, prng } = this.dependencies;
    const randomSecret = (): string =>
      Array.from({ length: 4 }, () =>
        randomInteger(prng, 0, 2 ** 32 - 1)
          .toString(36)
          .padStart(7, "0"),
      ).join("");
    return new DirectLink(link, direct, { clock, channels: this.#channels.of(link.name), randomSecret });
  }

  #linksNamed(name: string): MemoryLink[] {
    return [...this.#clients.keys()].filter((link) => link.name === name);
  }

  #forget(link: MemoryLink): void {
    this.#clients.delete(link);
    this.#transitQueues.delete(link);
    for (const queues of this.#transitQueues.values()) queues.delete(link);
  }

  #route(from: MemoryLink, envelope: RoutedMessage): void {
    const limit = from.messageBytesMax;
    invariant(envelope.payload.length <= limit, "no single message is above the broker's limit", { limit });
    let receiverCount = 0;
    for (const receiver of this.#subscriptions.receivers(envelope.subject, this.dependencies.prng)) {
      if (this.#isUnknownTo(from, receiver)) continue;
      receiverCount += 1;
      this.#transmit(from, receiver, envelope);
    }
    // A message without subscribers is not kept for `replay`: its sender is told that nobody got it and may
    // rely on that.
    if (receiverCount > 0) this.#keepForReplay(from, envelope);
    else if (envelope.reply !== undefined) this.#reportNoResponders(from, envelope.reply);
  }

  /** True if the broker of `from` doesn't know the subscription `to` at the moment. */
  #isUnknownTo(from: MemoryLink, to: TableEntry<MemoryLink>): boolean {
    if (!to.client.connected || this.faults.isHidden(from.name, to.client.name)) return true;
    const { interestLagMs } = this.faults.faultsOf(from.name, to.client.name);
    if (interestLagMs === 0 || from.name === to.client.name) return false;
    return this.dependencies.clock.now() < to.client.subscribedAt(to) + interestLagMs;
  }

  #keepForReplay(from: MemoryLink, envelope: RoutedMessage): void {
    const { replayBufferSize = 0 } = this.options;
    this.#sentCount += 1;
    if (replayBufferSize === 0 || this.#sentCount % this.#sentStride !== 0) return;
    this.#sent.push({ from, envelope });
    if (this.#sent.length < replayBufferSize) return;
    this.#sent = this.#sent.filter((_, index) => index % 2 === 0);
    this.#sentStride *= 2;
  }

  #transmit(from: MemoryLink, to: TableEntry<MemoryLink>, envelope: RoutedMessage): void {
    const { prng, clock } = this.dependencies;
    const { delayMs, lossChance, duplicateChance, reorderChance, reorderMs } = this.faults.faultsOf(
      from.name,
      to.client.name,
    );
    if (this.faults.isCut(from.name, to.client.name) || happens(prng, lossChance)) return;
    const copies = happens(prng, duplicateChance) ? 2 : 1;
    for (let copy = 0; copy < copies; copy += 1) {
      const now = clock.now();
      const clogMs = Math.max(0, this.faults.clogUntil(from.name, to.client.name) - now);
      const delay = clogMs + randomDelayMs(prng, delayMs.min, delayMs.max);
      const deliver = this.#createDelivery(from, to, envelope, { reachesAt: now + delay / 2 });
      if (happens(prng, reorderChance)) clock.setTimer(delay + randomDelayMs(prng, 0, reorderMs), deliver);
      else this.#transitQueue(from, to.client).send(delay, deliver);
    }
  }

  /** This message comes from the broker itself, so faults between clients don't affect it. */
  #reportNoResponders(from: MemoryLink, reply: string): void {
    const envelope: RoutedMessage = {
      subject: reply,
      payload: EMPTY_BYTES,
      reply: undefined,
      headers: undefined,
    };
    for (const to of this.#subscriptions.receivers(reply, this.dependencies.prng)) {
      if (to.client === from)
        this.#transitQueue(from, from).send(
          0,
          this.#createDelivery(from, to, envelope, { noResponders: true }),
        );
    }
  }

  #createDelivery(
    from: MemoryLink,
    to: TableEntry<MemoryLink>,
    envelope: RoutedMessage,
    options: { readonly reachesAt?: number; readonly noResponders?: boolean; readonly outlives?: boolean },
  ): () => void {
    const { reachesAt = Infinity, noResponders = false, outlives = false } = options;
    const sentOn = from.connection;
    const receivedOn = to.client.connection;
    return () => {
      if (!outlives && from.hasLost(sentOn, reachesAt)) return;
      if (to.client.connection !== receivedOn) return;
      if (!this.#subscriptions.has(to) || this.faults.isCut(from.name, to.client.name)) return;
      const { subject, reply, headers } = envelope;
      this.#poisonedBuffer.withView(envelope.payload, (payload) =>
        to.receive({ subject, payload, reply, headers, noResponders }),
      );
    };
  }

  #transitQueue(from: MemoryLink, to: MemoryLink): TransitQueue {
    const { clock, scheduler } = this.dependencies;
    let queues = this.#transitQueues.get(from);
    if (queues === undefined) {
      queues = new Map<MemoryLink, TransitQueue>();
      this.#transitQueues.set(from, queues);
    }
    let queue = queues.get(to);
    if (queue === undefined) {
      queue = new TransitQueue(clock, scheduler);
      queues.set(to, queue);
    }
    return queue;
  }
}

interface SentMessage {
  readonly from: MemoryLink;
  readonly envelope: RoutedMessage;
}

/**
 * Returns true with the probability `chance`. It uses the random generator only if the fault is enabled, so
 * that disabled faults don't change the other random numbers.
 */
function happens(prng: Prng, chance: number): boolean {
  return chance > 0 && randomChance(prng, chance);
}

/**
 * Returns a random delay with a resolution of a microsecond, so that messages of different queues rarely
 * arrive at the same time.
 */
function randomDelayMs(prng: Prng, minMs: number, maxMs: number): number {
  return maxMs > minMs ? minMs + randomInteger(prng, 0, Math.round((maxMs - minMs) * 1000)) / 1000 : minMs;
}

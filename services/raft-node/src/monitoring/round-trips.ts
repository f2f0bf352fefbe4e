import { Histogram, ROUND_TRIP_SECONDS, type Clock, type Timer, everyBeat } from "@quorate/base";
import type { MetricRegistry } from "@quorate/service";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

export interface RoundTripsOptions {
  readonly memberId: MemberId;
  /** How often a member that answers is asked, in milliseconds. */
  readonly everyMs: number;
  /** How long an answer may take. A member that doesn't answer is asked as often. */
  readonly answerMs: number;
}

export interface RoundTripsDependencies {
  readonly transport: Pick<Transport, "request">;
  readonly subjects: Pick<Subjects, "node">;
  readonly clock: Clock;
  /** All members, with this one. */
  readonly members: () => readonly { readonly id: MemberId; readonly name?: string }[];
}

interface Peer {
  readonly seconds: Histogram;
  failures: number;
  answers: boolean;
  askedAt: number;
}

/** Sends the other members a request now and then, as etcd's members probe each other, and measures how long the answer takes. */
export class RoundTrips implements Disposable {
  /** By the member's id in hexadecimal. */
  readonly #peers = new Map<string, Peer>();
  #registry: MetricRegistry | undefined;
  readonly #timer: Timer;

  constructor(
    private readonly options: RoundTripsOptions,
    private readonly dependencies: RoundTripsDependencies,
  ) {
    this.#timer = everyBeat(dependencies.clock, options.answerMs, () => this.#askAll());
  }

  /** The current members that answered the last request. */
  get answering(): readonly string[] {
    return this.members.filter(({ answers }) => answers).map(({ id }) => id);
  }

  /** Whether each of the current members has answered the last time. */
  get members(): readonly { readonly id: string; readonly name: string; readonly answers: boolean }[] {
    return this.dependencies.members().flatMap(({ id, name = "" }) => {
      const peer = this.#peers.get(id.toString(16));
      return peer === undefined ? [] : [{ id: id.toString(16), name, answers: peer.answers }];
    });
  }

  failuresTo(peer: string): number {
    return this.#peers.get(peer)?.failures ?? 0;
  }

  /** Adds a histogram for each member once it is asked. */
  showIn(registry: MetricRegistry): void {
    this.#registry = registry;
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #askAll(): void {
    const others = this.dependencies.members().filter(({ id }) => id !== this.options.memberId);
    for (const { id } of others) this.#ask(id);
  }

  #ask(member: MemberId): void {
    const { transport, subjects, clock } = this.dependencies;
    const { everyMs, answerMs: timeoutMs } = this.options;
    const peer = this.#peerOf(member.toString(16));
    const askedAt = clock.now();
    if (peer.answers && askedAt - peer.askedAt < everyMs) return;
    peer.askedAt = askedAt;
    // Brokers let nodes send each other maintenance requests. An empty one is refused at once, which is answer enough.
    transport.request(subjects.node(member, "maintenance"), new Uint8Array(0), { timeoutMs }, ({ kind }) => {
      peer.answers = kind === "answer";
      if (peer.answers) peer.seconds.observe((clock.now() - askedAt) / 1000);
      else peer.failures += 1;
    });
  }

  #peerOf(id: string): Peer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = { seconds: new Histogram(ROUND_TRIP_SECONDS), failures: 0, answers: false, askedAt: -Infinity };
      this.#peers.set(id, peer);
      this.#registry?.show(
        "etcd_network_peer_round_trip_time_seconds",
        "Time that another member needs to answer.",
        peer.seconds,
        { To: id },
      );
    }
    return peer;
  }
}

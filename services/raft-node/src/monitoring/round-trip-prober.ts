import {
  Histogram,
  minOf,
  ROUND_TRIP_SECONDS,
  type Clock,
  type Timer,
  setAlignedInterval,
} from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { MetricRegistry } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";

export interface RoundTripProberOptions {
  readonly memberId: MemberId;
  /** How often a responsive member is probed, in milliseconds. */
  readonly everyMs: number;
  /** How long a response may take. An unresponsive member is probed at this interval. */
  readonly responseTimeoutMs: number;
}

export interface RoundTripProberDependencies {
  readonly transport: Pick<Transport, "request">;
  readonly subjects: Pick<Subjects, "node">;
  readonly clock: Clock;
  /** All members, with this one. */
  readonly members: () => readonly { readonly id: MemberId; readonly name?: string }[];
}

interface Peer {
  readonly seconds: Histogram;
  failures: number;
  /** The requests that have failed since the last response. */
  misses: number;
  /** The last round-trip times, in milliseconds. */
  recentMs: readonly number[];
  probedAt: number;
}

/**
 * After this many failed probes in a row a member counts as unreachable. A single probe may fail because a
 * machine is busy.
 */
const MISSES_UNTIL_UNREACHABLE = 2;
/**
 * How many round-trip times are kept. The shortest of them is that of the network, without a pause of a
 * process.
 */
const RECENT_TIMES = 3;

/**
 * Sends the other members a request now and then, as etcd's members probe each other, and measures how long
 * the response takes.
 */
export class RoundTripProber implements Disposable {
  /** The probe results, by the member's id in hexadecimal. */
  readonly #peers = new Map<string, Peer>();
  #registry: MetricRegistry | undefined;
  readonly #timer: Timer;

  constructor(
    private readonly options: RoundTripProberOptions,
    private readonly dependencies: RoundTripProberDependencies,
  ) {
    this.#timer = setAlignedInterval(dependencies.clock, options.responseTimeoutMs, () => this.#probeAll());
  }

  /** The current members that answered the last request. */
  get responsiveIds(): readonly string[] {
    return this.members.filter(({ isResponsive: responses }) => responses).map(({ id }) => id);
  }

  /** Whether each of the current members has answered the last time. */
  get members(): readonly { readonly id: string; readonly name: string; readonly isResponsive: boolean }[] {
    return this.dependencies.members().flatMap(({ id, name = "" }) => {
      const peer = this.#peers.get(id.toString(16));
      return peer === undefined ? [] : [{ id: id.toString(16), name, isResponsive: isPeerResponsive(peer) }];
    });
  }

  /** The current members that this one can't reach. */
  get unreachableIds(): string[] {
    return this.members
      .filter(({ id }) => this.#peers.get(id)!.misses >= MISSES_UNTIL_UNREACHABLE)
      .map(({ id }) => id);
  }

  /** The round trip to each member that answers, in milliseconds. */
  get timesMs(): Record<string, number> {
    return Object.fromEntries(this.responsiveIds.map((id) => [id, minOf(this.#peers.get(id)!.recentMs)]));
  }

  failuresTo(peer: string): number {
    return this.#peers.get(peer)?.failures ?? 0;
  }

  /** Sets the registry that gets a histogram for each member once it is probed. */
  registerIn(registry: MetricRegistry): void {
    this.#registry = registry;
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #probeAll(): void {
    const others = this.dependencies.members().filter(({ id }) => id !== this.options.memberId);
    for (const { id } of others) this.#probe(id);
  }

  #probe(member: MemberId): void {
    const { transport, subjects, clock } = this.dependencies;
    const { everyMs, responseTimeoutMs: timeoutMs } = this.options;
    const peer = this.#peerOf(member.toString(16));
    const probedAt = clock.now();
    if (isPeerResponsive(peer) && probedAt - peer.probedAt < everyMs) return;
    peer.probedAt = probedAt;
    // Brokers let nodes send each other maintenance requests. An empty one is refused at once, which is
    // enough for a probe.
    transport.request(subjects.node(member, "maintenance"), new Uint8Array(0), { timeoutMs }, ({ kind }) => {
      peer.misses = kind === "answer" ? 0 : peer.misses + 1;
      if (peer.misses > 0) return void (peer.failures += 1);
      const tookMs = clock.now() - probedAt;
      peer.seconds.observe(tookMs / 1000);
      peer.recentMs = [...peer.recentMs, tookMs].slice(-RECENT_TIMES);
    });
  }

  #peerOf(id: string): Peer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = {
        seconds: new Histogram(ROUND_TRIP_SECONDS),
        failures: 0,
        misses: 0,
        recentMs: [],
        probedAt: -Infinity,
      };
      this.#peers.set(id, peer);
      this.#registry?.registerHistogram(
        "etcd_network_peer_round_trip_time_seconds",
        "Round-trip time to another member.",
        peer.seconds,
        { To: id },
      );
    }
    return peer;
  }
}

function isPeerResponsive({ misses, recentMs }: Peer): boolean {
  return misses === 0 && recentMs.length > 0;
}

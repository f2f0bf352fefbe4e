import {
  Histogram,
  minOf,
  ROUND_TRIP_BUCKETS_SECONDS,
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
  /** The timeout of a probe. An unresponsive member is also probed at this interval. */
  readonly responseTimeoutMs: number;
}

export interface RoundTripProberDependencies {
  readonly transport: Pick<Transport, "request">;
  readonly subjects: Pick<Subjects, "node">;
  readonly clock: Clock;
  /** Returns all members, including this member. */
  readonly members: () => readonly { readonly id: MemberId; readonly name?: string }[];
}

interface PeerProbeStats {
  readonly seconds: Histogram;
  failures: number;
  /** How many probes in a row have failed since the peer's last response. */
  consecutiveFailures: number;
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
 * How many round-trip times are kept per peer. The shortest of them approximates the network's latency,
 * without any pause of a process.
 */
const RECENT_ROUND_TRIP_COUNT = 3;

/**
 * Periodically sends a request to each other member and measures the round-trip time, like etcd's peer
 * prober.
 */
export class RoundTripProber implements Disposable {
  /** The probe results, by the member's id in hexadecimal. */
  readonly #peers = new Map<string, PeerProbeStats>();
  #registry: MetricRegistry | undefined;
  readonly #timer: Timer;

  constructor(
    private readonly options: RoundTripProberOptions,
    private readonly dependencies: RoundTripProberDependencies,
  ) {
    this.#timer = setAlignedInterval(dependencies.clock, options.responseTimeoutMs, () => this.#probeAll());
  }

  /** The ids of the current members that answered the last probe. */
  get responsiveIds(): readonly string[] {
    return this.members.filter(({ isResponsive }) => isResponsive).map(({ id }) => id);
  }

  /** The other members that have been probed, each with whether it answered the last probe. */
  get members(): readonly { readonly id: string; readonly name: string; readonly isResponsive: boolean }[] {
    return this.dependencies.members().flatMap(({ id, name = "" }) => {
      const peer = this.#peers.get(id.toString(16));
      return peer === undefined ? [] : [{ id: id.toString(16), name, isResponsive: isPeerResponsive(peer) }];
    });
  }

  /** The ids of the current members that this member can't reach. */
  get unreachableIds(): string[] {
    return this.members
      .filter(({ id }) => this.#peers.get(id)!.consecutiveFailures >= MISSES_UNTIL_UNREACHABLE)
      .map(({ id }) => id);
  }

  /** The shortest recent round-trip time to each responsive member, in milliseconds. */
  get roundTripMsByPeer(): Record<string, number> {
    return Object.fromEntries(this.responsiveIds.map((id) => [id, minOf(this.#peers.get(id)!.recentMs)]));
  }

  failuresTo(peerId: string): number {
    return this.#peers.get(peerId)?.failures ?? 0;
  }

  /**
   * Sets the metric registry. Each member's round-trip histogram is added to the registry when that member is
   * first probed.
   */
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
    const peer = this.#getOrCreateStats(member.toString(16));
    const probedAt = clock.now();
    if (isPeerResponsive(peer) && probedAt - peer.probedAt < everyMs) return;
    peer.probedAt = probedAt;
    // The broker's permissions let raft-nodes send each other maintenance requests. An empty request is
    // refused at once, and that response is enough for a probe.
    transport.request(subjects.node(member, "maintenance"), new Uint8Array(0), { timeoutMs }, ({ kind }) => {
      peer.consecutiveFailures = kind === "answer" ? 0 : peer.consecutiveFailures + 1;
      if (peer.consecutiveFailures > 0) return void (peer.failures += 1);
      const tookMs = clock.now() - probedAt;
      peer.seconds.observe(tookMs / 1000);
      peer.recentMs = [...peer.recentMs, tookMs].slice(-RECENT_ROUND_TRIP_COUNT);
    });
  }

  #getOrCreateStats(id: string): PeerProbeStats {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      peer = {
        seconds: new Histogram(ROUND_TRIP_BUCKETS_SECONDS),
        failures: 0,
        consecutiveFailures: 0,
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

function isPeerResponsive({ consecutiveFailures, recentMs }: PeerProbeStats): boolean {
  return consecutiveFailures === 0 && recentMs.length > 0;
}

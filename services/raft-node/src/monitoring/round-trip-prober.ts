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
  /** The histogram of the round-trip times to the peer, in seconds. */
  readonly seconds: Histogram;
  /** The total number of failed probes. */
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
 * How many round-trip times are kept per peer. The shortest of them is the best estimate of the network's
 * latency, because it is the least likely to include a pause of either process.
 */
const RECENT_ROUND_TRIP_COUNT = 3;

/**
 * Periodically sends a request to each other member and measures the round-trip time, like etcd's peer
 * prober.
 */
export class RoundTripProber implements Disposable {
  /** The probe results, by the member's id in hexadecimal. */
  readonly #statsByPeerId = new Map<string, PeerProbeStats>();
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
      const peerStats = this.#statsByPeerId.get(id.toString(16));
      return peerStats === undefined
        ? []
        : [{ id: id.toString(16), name, isResponsive: isPeerResponsive(peerStats) }];
    });
  }

  /** The ids of the current members that this member can't reach. */
  get unreachableIds(): string[] {
    return this.members
      .filter(({ id }) => this.#statsByPeerId.get(id)!.consecutiveFailures >= MISSES_UNTIL_UNREACHABLE)
      .map(({ id }) => id);
  }

  /** The shortest recent round-trip time to each responsive member, in milliseconds. */
  get roundTripMsByPeer(): Record<string, number> {
    return Object.fromEntries(
      this.responsiveIds.map((id) => [id, minOf(this.#statsByPeerId.get(id)!.recentMs)]),
    );
  }

  failuresTo(peerId: string): number {
    return this.#statsByPeerId.get(peerId)?.failures ?? 0;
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
    const peerStats = this.#getOrCreateStats(member.toString(16));
    const probedAt = clock.now();
    if (isPeerResponsive(peerStats) && probedAt - peerStats.probedAt < everyMs) return;
    peerStats.probedAt = probedAt;
    // The probe is an empty maintenance request, because the broker's permissions let raft-nodes send each
    // other maintenance requests. The peer refuses an empty request at once, and the refusal serves as the
    // probe's response.
    transport.request(subjects.node(member, "maintenance"), new Uint8Array(0), { timeoutMs }, ({ kind }) => {
      peerStats.consecutiveFailures = kind === "answer" ? 0 : peerStats.consecutiveFailures + 1;
      if (peerStats.consecutiveFailures > 0) return void (peerStats.failures += 1);
      const tookMs = clock.now() - probedAt;
      peerStats.seconds.observe(tookMs / 1000);
      peerStats.recentMs = [...peerStats.recentMs, tookMs].slice(-RECENT_ROUND_TRIP_COUNT);
    });
  }

  #getOrCreateStats(id: string): PeerProbeStats {
    let peerStats = this.#statsByPeerId.get(id);
    if (peerStats === undefined) {
      peerStats = {
        seconds: new Histogram(ROUND_TRIP_BUCKETS_SECONDS),
        failures: 0,
        consecutiveFailures: 0,
        recentMs: [],
        probedAt: -Infinity,
      };
      this.#statsByPeerId.set(id, peerStats);
      this.#registry?.registerHistogram(
        "etcd_network_peer_round_trip_time_seconds",
        "Round-trip time to another member.",
        peerStats.seconds,
        { To: id },
      );
    }
    return peerStats;
  }
}

function isPeerResponsive({ consecutiveFailures, recentMs }: PeerProbeStats): boolean {
  return consecutiveFailures === 0 && recentMs.length > 0;
}

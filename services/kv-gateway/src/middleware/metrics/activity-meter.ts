import { type Clock, Histogram, LATENCY_BUCKETS_SECONDS } from "@quorate/base";
import {
  mergeLoads,
  mapRankings,
  DELAY_THRESHOLD_MS,
  topLoads,
  ACTIVITY_HISTORY_SECONDS,
  keyText,
  trimLatencies,
  LATENCY_BUCKETS,
  latencyBucketOf,
  RANKING_WINDOW_SECONDS,
  RANKING_ROWS_MAX,
  sumLoads,
  type Activity,
  type Load,
  type NamedLoad,
  type Ranking,
  type Second,
  type SlowRequest,
} from "@quorate/inspection";
import { hostOf } from "@quorate/protocol";
import { telemetryFailed } from "@quorate/telemetry";
import { readMemberWaits } from "@quorate/wire";
import type { CallContext } from "../../call/api-method";
import type { RequestFailure } from "../../call/request-failure";
import type { CallListener, CallOutcome, RoutedCall } from "../../call/routed-call";
import { PREFIX_BYTES_MAX } from "../../routing/key-prefixes";
import { NamedTotals, NAMES_MAX } from "./named-totals";
import { NO_NAME, PrefixNames } from "./prefix-names";
import { RequestDurations } from "./request-durations";
import { RefusalSums } from "./refusal-sums";
import { SlowedClients, type RefusalCause } from "./slowed-clients";
import { Tally } from "./tally";

/** The latency from which a request counts as slow: etcd's default for `--warning-apply-duration`. */
const SLOW_REQUEST_MS = 100;

const REFUSAL_CAUSE_BY_CODE: Partial<Record<RequestFailure["code"], RefusalCause>> = {
  "too-many-requests": "overloaded",
  "quota-exceeded": "overQuota",
};

/** A record with an absolute time instead of an age. `at` is a whole second of the clock. */
type Timestamped<T> = Omit<T, "secondsAgo"> & { readonly at: number };

/** The request statistics of the current second. */
class SecondStatistics {
  /** The request counts for each ranking of the busiest connections, hosts, users, prefixes and so on. */
  readonly tallies = mapRankings(() => new Tally());
  /** A latency histogram: the number of requests in each bucket. */
  readonly latencies = new Uint32Array(LATENCY_BUCKETS);
  requests = 0;
  writes = 0;
  failedWrites = 0;
  /** The bytes of the requests and their responses. */
  bytes = 0;
  /** The number of requests that didn't succeed. */
  failed = 0;
  /** The sum of the latencies of all requests. */
  totalMs = 0;
  longestMs = 0;
  slowest: Timestamped<SlowRequest> | undefined;

  /** The second of the clock that these statistics cover. */
  constructor(readonly at: number) {}
}

/**
 * Counts the clients' requests for each second. It needs no timer: the counts of a second are finalized when
 * the first request or report of a later second arrives.
 */
export class ActivityMeter implements CallListener {
  /**
   * Histograms of waiting times, in seconds. `queue` measures the time from a request's arrival until it is
   * sent to a member. `member` measures the time from sending until the response.
   */
  readonly waits = {
    queue: new Histogram(LATENCY_BUCKETS_SECONDS),
    member: new Histogram(LATENCY_BUCKETS_SECONDS),
  };
  /** The latencies of transactions, by etcd's request types. */
  readonly transactions = { Txn: new RequestDurations(), ReadonlyTxn: new RequestDurations() };
  /** Counts the delayed and refused requests by client, user and prefix. */
  readonly slowed = new SlowedClients();
  readonly refusals = new RefusalSums(Date.now);
  readonly #totals = { prefixes: new NamedTotals(), users: new NamedTotals(), services: new NamedTotals() };
  readonly #prefixNames: PrefixNames;
  #currentSecond = new SecondStatistics(-Infinity);
  /**
   * The statistics of the completed seconds, newest first. `#rankingsBySecond` and `#slowRequests` are also
   * newest first.
   */
  #completedSeconds: Timestamped<Second>[] = [];
  #rankingsBySecond: Timestamped<{ total: Load; rankings: Record<Ranking, NamedLoad[]> }>[] = [];
  #slowRequests: Timestamped<SlowRequest>[] = [];
  /**
   * The last client address. Its host is cached in `#lastHost`, because the next request often comes from the
   * same address.
   */
  #lastAddress = "";
  #lastHost = "";

  /**
   * @param options.prefixDepth How many path segments of a key form the prefix under which its requests are
   *   counted. With 2, `/registry/pods/default/web` counts under `/registry/pods/`.
   */
  constructor(
    { prefixDepth }: { readonly prefixDepth: number },
    private readonly clock: Clock,
  ) {
    this.#prefixNames = new PrefixNames(prefixDepth);
  }

  ended(call: RoutedCall, outcome: CallOutcome | undefined): void {
    try {
      this.#countCall(call, outcome);
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  #countCall(call: RoutedCall, outcome: CallOutcome | undefined): void {
    const { address, service, startedAt } = call;
    if (address === undefined) return; // the gateway's own call, such as a health check
    const now = this.clock.now();
    const secondStatistics = this.#advanceToSecond(now);
    const latencyMs = now - startedAt;
    const writes = call.isWrite ? 1 : 0;
    const failedWrites = outcome?.kind === "ok" ? 0 : writes;
    const bytes =
      call.bytes.length + call.rewrittenBytes + (outcome?.kind === "ok" ? outcome.bytes.length : 0);
    secondStatistics.requests += 1;
    secondStatistics.writes += writes;
    secondStatistics.failedWrites += failedWrites;
    secondStatistics.bytes += bytes;
    secondStatistics.totalMs += latencyMs;
    secondStatistics.latencies[latencyBucketOf(latencyMs)]! += 1;
    if (outcome?.kind !== "ok") secondStatistics.failed += 1;
    if (latencyMs > secondStatistics.longestMs) {
      secondStatistics.longestMs = latencyMs;
      if (latencyMs >= SLOW_REQUEST_MS)
        secondStatistics.slowest = { ...describeSlowRequest(call, now), at: secondStatistics.at };
    }
    if (call.kind === "txn")
      (call.isWrite ? this.transactions.Txn : this.transactions.ReadonlyTxn).observe(
        latencyMs / 1000,
        outcome?.kind === "ok",
      );
    const { tallies } = secondStatistics;
    const connection = formatConnection(address, service);
    tallies.connections.add(connection, writes, failedWrites, bytes).key ??= keyOf(call);
    if (service !== undefined) tallies.services.add(service, writes, failedWrites, bytes);
    tallies.hosts.add(this.#hostOf(address), writes, failedWrites, bytes);
    tallies.users.add(userOf(call), writes, failedWrites, bytes);
    tallies.prefixes.add(this.#prefixNames.nameOf(call.key), writes, failedWrites, bytes);
    tallies.operations.add(operationOf(call), writes, failedWrites, bytes);
    const sentAt = call.attempt?.sentAt ?? now;
    this.waits.queue.observe((sentAt - startedAt) / 1000);
    this.waits.member.observe((now - sentAt) / 1000);
    const waitedMs = sentAt - startedAt >= DELAY_THRESHOLD_MS ? sentAt - startedAt : 0;
    if (outcome?.kind === "failed") this.refusals.add(outcome.failure);
    const refusalCause = outcome?.kind === "failed" ? REFUSAL_CAUSE_BY_CODE[outcome.failure.code] : undefined;
    if (waitedMs === 0 && refusalCause === undefined) return;
    const names = { client: connection, user: userOf(call), prefix: this.#prefixNames.nameOf(call.key) };
    this.slowed.add(secondStatistics.at, names, waitedMs, refusalCause);
  }

  /** Counts a request that a rate limit refused before it was queued for a member. */
  refused(context: CallContext, failure: RequestFailure): void {
    try {
      this.refusals.add(failure);
      const { address = NO_NAME, service } = context.client ?? {};
      const names = { client: formatConnection(address, service), user: userOf(context), prefix: NO_NAME };
      this.slowed.add(
        this.#advanceToSecond(this.clock.now()).at,
        names,
        0,
        REFUSAL_CAUSE_BY_CODE[failure.code],
      );
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  /** Returns the activity of the seconds that have ended. */
  report(): Activity {
    const currentSecond = this.#advanceToSecond(this.clock.now()).at;
    const withAges = <T>(
      records: readonly (T & { at: number })[],
      maxAgeSeconds: number,
    ): (Omit<T, "at"> & { secondsAgo: number })[] =>
      records
        .filter(({ at }) => currentSecond - at <= maxAgeSeconds)
        .map(({ at, ...fields }) => ({ ...fields, secondsAgo: currentSecond - at }));
    const recentRankings = this.#rankingsBySecond.filter(
      ({ at }) => currentSecond - at <= RANKING_WINDOW_SECONDS,
    );
    return {
      total: sumLoads(recentRankings.map(({ total }) => total)),
      rankings: mapRankings((ranking) =>
        mergeLoads(recentRankings.flatMap(({ rankings }) => rankings[ranking])),
      ),
      seconds: withAges(this.#completedSeconds, ACTIVITY_HISTORY_SECONDS),
      slow: withAges(this.#slowRequests, ACTIVITY_HISTORY_SECONDS),
      slowed: this.slowed.recent(currentSecond),
    };
  }

  /** Returns the request totals of each prefix, user or service since the gateway started, for metrics. */
  totals(ranking: "prefixes" | "users" | "services"): NamedLoad[] {
    this.#advanceToSecond(this.clock.now());
    return this.#totals[ranking].all();
  }

  #advanceToSecond(nowMs: number): SecondStatistics {
    const second = Math.floor(nowMs / 1000);
    if (second === this.#currentSecond.at) return this.#currentSecond;
    if (this.#currentSecond.requests > 0) this.#finalizeSecond(this.#currentSecond);
    return (this.#currentSecond = new SecondStatistics(second));
  }

  #finalizeSecond(finishedSecond: SecondStatistics): void {
    const { at, tallies, requests, writes, failedWrites, bytes, failed, totalMs, longestMs, slowest } =
      finishedSecond;
    const total = { requests, writes, failedWrites, bytes };
    const sortedLoads = mapRankings((ranking) => tallies[ranking].sorted());
    this.#totals.prefixes.add(at, sortedLoads.prefixes, total);
    this.#totals.users.add(at, sortedLoads.users, total);
    this.#totals.services.add(at, sortedLoads.services, total);
    const rankings = mapRankings((ranking) => topLoads(sortedLoads[ranking], NAMES_MAX));
    const second = {
      at,
      requests,
      writes,
      failed,
      failedWrites,
      totalMs: roundToTenths(totalMs),
      longestMs: roundToTenths(longestMs),
      latencies: trimLatencies(finishedSecond.latencies),
    };
    this.#rankingsBySecond = [{ at, total, rankings }, ...this.#rankingsBySecond].slice(
      0,
      RANKING_WINDOW_SECONDS,
    );
    this.#completedSeconds = [second, ...this.#completedSeconds].slice(0, ACTIVITY_HISTORY_SECONDS);
    if (slowest !== undefined)
      this.#slowRequests = [slowest, ...this.#slowRequests].slice(0, RANKING_ROWS_MAX);
  }

  #hostOf(address: string): string {
    if (address !== this.#lastAddress) {
      this.#lastAddress = address;
      this.#lastHost = hostOf(address);
    }
    return this.#lastHost;
  }
}

function describeSlowRequest(call: RoutedCall, now: number): Omit<SlowRequest, "secondsAgo"> {
  const { startedAt, attempt } = call;
  const sentAt = attempt?.sentAt ?? now;
  const memberWaits = readMemberWaits(attempt?.responseHeaders);
  // The network time is what remains of the round trip after subtracting each wait that the member reported.
  const networkMs = Object.values(memberWaits).reduce((remainingMs, ms) => remainingMs - ms, now - sentAt);
  return {
    operation: operationOf(call),
    key: keyOf(call),
    client: formatConnection(call.address ?? "", call.service),
    user: userOf(call),
    ms: roundToTenths(now - startedAt),
    waits: {
      queue: roundToTenths(sentAt - startedAt),
      network: roundToTenths(Math.max(0, networkMs)),
      ...memberWaits,
    },
  };
}

/**
 * Returns the display name of a connection. For a NATS client with a service name, the last token of its
 * inbox subject is added to tell the service's instances apart.
 */
function formatConnection(address: string, service: string | undefined): string {
  return service === undefined ? address : `${service} #${address.slice(address.lastIndexOf(".") + 1)}`;
}

function keyOf({ key }: RoutedCall): string {
  return keyText(key.subarray(0, PREFIX_BYTES_MAX));
}

function operationOf({ kind }: RoutedCall): string {
  return kind === "slice" ? "range" : kind;
}

function userOf({ caller }: RoutedCall | CallContext): string {
  return caller?.user || NO_NAME;
}

function roundToTenths(ms: number): number {
  return Math.round(ms * 10) / 10;
}

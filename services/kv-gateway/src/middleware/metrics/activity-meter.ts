import { type Clock, Histogram, LATENCY_SECONDS } from "@quorate/base";
import {
  mergeLoads,
  mapRankings,
  DELAYED_MS,
  topLoads,
  ACTIVITY_HISTORY_SECONDS,
  keyText,
  trimLatencies,
  LATENCY_BUCKETS,
  latencyBucketOf,
  RANKING_WINDOW_SECONDS,
  ROWS_MAX,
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
const SLOW_MS = 100;

const REFUSALS: Partial<Record<RequestFailure["code"], RefusalCause>> = {
  "too-many-requests": "overloaded",
  "quota-exceeded": "overQuota",
};

/** A record with an absolute time instead of an age. `at` is a whole second of the clock. */
type Timestamped<T> = Omit<T, "secondsAgo"> & { readonly at: number };

/** The second that is being counted. */
class CurrentSecond {
  readonly tallies = mapRankings(() => new Tally());
  readonly latencies = new Uint32Array(LATENCY_BUCKETS);
  requests = 0;
  writes = 0;
  failedWrites = 0;
  bytes = 0;
  failed = 0;
  totalMs = 0;
  longestMs = 0;
  slowest: Timestamped<SlowRequest> | undefined;

  constructor(readonly at: number) {}
}

/**
 * Counts the requests of clients second by second. It needs no timer: the next request or report ends a
 * second.
 */
export class ActivityMeter implements CallListener {
  /** Seconds from the arrival of a request until it was sent to a member, and from then until its end. */
  readonly waits = { queue: new Histogram(LATENCY_SECONDS), member: new Histogram(LATENCY_SECONDS) };
  /** The latencies of transactions, by etcd's request types. */
  readonly transactions = { Txn: new RequestDurations(), ReadonlyTxn: new RequestDurations() };
  readonly slowed = new SlowedClients();
  readonly refusals = new RefusalSums(Date.now);
  readonly #totals = { prefixes: new NamedTotals(), users: new NamedTotals(), services: new NamedTotals() };
  readonly #prefixes: PrefixNames;
  #current = new CurrentSecond(-Infinity);
  /** The completed seconds. This list and the next two have the newest first. */
  #seconds: Timestamped<Second>[] = [];
  #ranked: Timestamped<{ total: Load; rankings: Record<Ranking, NamedLoad[]> }>[] = [];
  #slow: Timestamped<SlowRequest>[] = [];
  /** Caches the host of the last client's address, because its next request often follows at once. */
  #address = "";
  #host = "";

  constructor(
    { prefixDepth }: { readonly prefixDepth: number },
    private readonly clock: Clock,
  ) {
    this.#prefixes = new PrefixNames(prefixDepth);
  }

  ended(call: RoutedCall, outcome: CallOutcome | undefined): void {
    try {
      this.#count(call, outcome);
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  #count(call: RoutedCall, outcome: CallOutcome | undefined): void {
    const { address, service, startedAt } = call;
    if (address === undefined) return; // the gateway's own call, such as a health check
    const now = this.clock.now();
    const second = this.#secondAt(now);
    const ms = now - startedAt;
    const writes = call.isWrite ? 1 : 0;
    const failedWrites = outcome?.kind === "ok" ? 0 : writes;
    const bytes =
      call.bytes.length + call.rewrittenBytes + (outcome?.kind === "ok" ? outcome.bytes.length : 0);
    second.requests += 1;
    second.writes += writes;
    second.failedWrites += failedWrites;
    second.bytes += bytes;
    second.totalMs += ms;
    second.latencies[latencyBucketOf(ms)]! += 1;
    if (outcome?.kind !== "ok") second.failed += 1;
    if (ms > second.longestMs) {
      second.longestMs = ms;
      if (ms >= SLOW_MS) second.slowest = { ...describeSlowRequest(call, now), at: second.at };
    }
    if (call.kind === "txn")
      (call.isWrite ? this.transactions.Txn : this.transactions.ReadonlyTxn).observe(
        ms / 1000,
        outcome?.kind === "ok",
      );
    const { tallies } = second;
    const connection = formatConnection(address, service);
    tallies.connections.add(connection, writes, failedWrites, bytes).key ??= keyOf(call);
    if (service !== undefined) tallies.services.add(service, writes, failedWrites, bytes);
    tallies.hosts.add(this.#hostOf(address), writes, failedWrites, bytes);
    tallies.users.add(userOf(call), writes, failedWrites, bytes);
    tallies.prefixes.add(this.#prefixes.nameOf(call.key), writes, failedWrites, bytes);
    tallies.operations.add(operationOf(call), writes, failedWrites, bytes);
    const sentAt = call.attempt?.sentAt ?? now;
    this.waits.queue.observe((sentAt - startedAt) / 1000);
    this.waits.member.observe((now - sentAt) / 1000);
    const waitedMs = sentAt - startedAt >= DELAYED_MS ? sentAt - startedAt : 0;
    if (outcome?.kind === "failed") this.refusals.add(outcome.failure);
    const refusal = outcome?.kind === "failed" ? REFUSALS[outcome.failure.code] : undefined;
    if (waitedMs === 0 && refusal === undefined) return;
    const names = { client: connection, user: userOf(call), prefix: this.#prefixes.nameOf(call.key) };
    this.slowed.add(second.at, names, waitedMs, refusal);
  }

  /** Counts a request that a limit has refused before it became a call. */
  refused(context: CallContext, failure: RequestFailure): void {
    try {
      this.refusals.add(failure);
      const { address = NO_NAME, service } = context.client ?? {};
      const names = { client: formatConnection(address, service), user: userOf(context), prefix: NO_NAME };
      this.slowed.add(this.#secondAt(this.clock.now()).at, names, 0, REFUSALS[failure.code]);
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  /** Returns the activity of the seconds that have ended. */
  report(): Activity {
    const now = this.#secondAt(this.clock.now()).at;
    const withAges = <T>(
      list: readonly (T & { at: number })[],
      seconds: number,
    ): (Omit<T, "at"> & { secondsAgo: number })[] =>
      list
        .filter(({ at }) => now - at <= seconds)
        .map(({ at, ...fields }) => ({ ...fields, secondsAgo: now - at }));
    const ranked = this.#ranked.filter(({ at }) => now - at <= RANKING_WINDOW_SECONDS);
    return {
      total: sumLoads(ranked.map(({ total }) => total)),
      rankings: mapRankings((ranking) => mergeLoads(ranked.flatMap(({ rankings }) => rankings[ranking]))),
      seconds: withAges(this.#seconds, ACTIVITY_HISTORY_SECONDS),
      slow: withAges(this.#slow, ACTIVITY_HISTORY_SECONDS),
      slowed: this.slowed.recent(now),
    };
  }

  /** Returns the totals since the start, for metrics. */
  totals(ranking: "prefixes" | "users" | "services"): NamedLoad[] {
    this.#secondAt(this.clock.now());
    return this.#totals[ranking].all();
  }

  #secondAt(nowMs: number): CurrentSecond {
    const at = Math.floor(nowMs / 1000);
    if (at === this.#current.at) return this.#current;
    if (this.#current.requests > 0) this.#close(this.#current);
    return (this.#current = new CurrentSecond(at));
  }

  #close(finished: CurrentSecond): void {
    const { at, tallies, requests, writes, failedWrites, bytes, failed, totalMs, longestMs, slowest } =
      finished;
    const total = { requests, writes, failedWrites, bytes };
    const sorted = mapRankings((ranking) => tallies[ranking].sorted());
    this.#totals.prefixes.add(at, sorted.prefixes, total);
    this.#totals.users.add(at, sorted.users, total);
    this.#totals.services.add(at, sorted.services, total);
    const rankings = mapRankings((ranking) => topLoads(sorted[ranking], NAMES_MAX));
    const second = {
      at,
      requests,
      writes,
      failed,
      failedWrites,
      totalMs: roundToTenths(totalMs),
      longestMs: roundToTenths(longestMs),
      latencies: trimLatencies(finished.latencies),
    };
    this.#ranked = [{ at, total, rankings }, ...this.#ranked].slice(0, RANKING_WINDOW_SECONDS);
    this.#seconds = [second, ...this.#seconds].slice(0, ACTIVITY_HISTORY_SECONDS);
    if (slowest !== undefined) this.#slow = [slowest, ...this.#slow].slice(0, ROWS_MAX);
  }

  #hostOf(address: string): string {
    if (address !== this.#address) {
      this.#address = address;
      this.#host = hostOf(address);
    }
    return this.#host;
  }
}

function describeSlowRequest(call: RoutedCall, now: number): Omit<SlowRequest, "secondsAgo"> {
  const { startedAt, attempt } = call;
  const sentAt = attempt?.sentAt ?? now;
  const inMember = readMemberWaits(attempt?.responseHeaders);
  const networkMs = Object.values(inMember).reduce((remainingMs, ms) => remainingMs - ms, now - sentAt);
  return {
    operation: operationOf(call),
    key: keyOf(call),
    client: formatConnection(call.address ?? "", call.service),
    user: userOf(call),
    ms: roundToTenths(now - startedAt),
    waits: {
      queue: roundToTenths(sentAt - startedAt),
      network: roundToTenths(Math.max(0, networkMs)),
      ...inMember,
    },
  };
}

/** Names a connection. For a NATS service, the end of the inbox distinguishes its instances. */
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

import { type Clock, Histogram, LATENCY_SECONDS } from "@quorate/base";
import {
  busiest,
  byRanking,
  DELAYED_MS,
  heaviest,
  KEPT_SECONDS,
  keyText,
  latenciesOf,
  LATENCY_RANGES,
  latencyRangeOf,
  RANKED_SECONDS,
  ROWS_MAX,
  totalOf,
  type Activity,
  type Load,
  type NamedLoad,
  type Ranking,
  type Second,
  type SlowRequest,
} from "@quorate/inspection";
import { hostOf } from "@quorate/protocol";
import { telemetryFailed } from "@quorate/telemetry";
import { memberWaitsOf } from "@quorate/wire";
import type { CallContext } from "../../call/api-method";
import type { RequestFailure } from "../../call/request-failure";
import type { CallListener, CallOutcome, RoutedCall } from "../../call/routed-call";
import { PREFIX_BYTES_MAX } from "../../routing/key-prefixes";
import { NamedTotals, NAMES_MAX } from "./named-totals";
import { NO_NAME, PrefixNames } from "./prefix-names";
import { RequestDurations } from "./request-durations";
import { RefusalSums } from "./refusal-sums";
import { SlowedClients, type Refusal } from "./slowed-clients";
import { Tally } from "./tally";

/** etcd's default for `--warning-apply-duration`. */
const SLOW_MS = 100;

const REFUSALS: Partial<Record<RequestFailure["code"], Refusal>> = {
  "too-many-requests": "overloaded",
  "quota-exceeded": "overQuota",
};

/** `at` is a whole second of the clock. */
type Dated<T> = Omit<T, "secondsAgo"> & { readonly at: number };

/** The second that is being counted. */
class OpenSecond {
  readonly tallies = byRanking(() => new Tally());
  readonly latencies = new Uint32Array(LATENCY_RANGES);
  requests = 0;
  writes = 0;
  failedWrites = 0;
  bytes = 0;
  failed = 0;
  totalMs = 0;
  longestMs = 0;
  slowest: Dated<SlowRequest> | undefined;

  constructor(readonly at: number) {}
}

/** Counts the requests of clients second by second. It needs no timer: the next request or report ends a second. */
export class ActivityMeter implements CallListener {
  /** Seconds from the arrival of a request until it was sent to a member, and from then until its end. */
  readonly waits = { queue: new Histogram(LATENCY_SECONDS), member: new Histogram(LATENCY_SECONDS) };
  /** By etcd's types. */
  readonly transactions = { Txn: new RequestDurations(), ReadonlyTxn: new RequestDurations() };
  readonly slowed = new SlowedClients();
  readonly refusals = new RefusalSums(Date.now);
  readonly #totals = { prefixes: new NamedTotals(), users: new NamedTotals(), services: new NamedTotals() };
  readonly #prefixes: PrefixNames;
  #open = new OpenSecond(-Infinity);
  /** These lists have the newest first. */
  #seconds: Dated<Second>[] = [];
  #ranked: Dated<{ total: Load; rankings: Record<Ranking, NamedLoad[]> }>[] = [];
  #slow: Dated<SlowRequest>[] = [];
  /** The last client's address and host. Its next request often follows at once. */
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
    second.latencies[latencyRangeOf(ms)]! += 1;
    if (outcome?.kind !== "ok") second.failed += 1;
    if (ms > second.longestMs) {
      second.longestMs = ms;
      if (ms >= SLOW_MS) second.slowest = { ...describe(call, now), at: second.at };
    }
    if (call.kind === "txn")
      (call.isWrite ? this.transactions.Txn : this.transactions.ReadonlyTxn).observe(
        ms / 1000,
        outcome?.kind === "ok",
      );
    const { tallies } = second;
    const connection = connectionText(address, service);
    tallies.connections.add(connection, writes, failedWrites, bytes).key ??= keyOf(call);
    if (service !== undefined) tallies.services.add(service, writes, failedWrites, bytes);
    tallies.hosts.add(this.#hostOf(address), writes, failedWrites, bytes);
    tallies.users.add(userOf(call), writes, failedWrites, bytes);
    tallies.prefixes.add(this.#prefixes.of(call.key), writes, failedWrites, bytes);
    tallies.operations.add(operationOf(call), writes, failedWrites, bytes);
    const sentAt = call.attempt?.sentAt ?? now;
    this.waits.queue.observe((sentAt - startedAt) / 1000);
    this.waits.member.observe((now - sentAt) / 1000);
    const waitedMs = sentAt - startedAt >= DELAYED_MS ? sentAt - startedAt : 0;
    if (outcome?.kind === "failed") this.refusals.add(outcome.failure);
    const refusal = outcome?.kind === "failed" ? REFUSALS[outcome.failure.code] : undefined;
    if (waitedMs === 0 && refusal === undefined) return;
    const names = { client: connection, user: userOf(call), prefix: this.#prefixes.of(call.key) };
    this.slowed.add(second.at, names, waitedMs, refusal);
  }

  /** Counts a request that a limit has refused before it became a call. */
  refused(context: CallContext, failure: RequestFailure): void {
    try {
      this.refusals.add(failure);
      const { address = NO_NAME, service } = context.client ?? {};
      const names = { client: connectionText(address, service), user: userOf(context), prefix: NO_NAME };
      this.slowed.add(this.#secondAt(this.clock.now()).at, names, 0, REFUSALS[failure.code]);
    } catch (error) {
      telemetryFailed("metrics", error);
    }
  }

  /** Returns the seconds that have ended. */
  report(): Activity {
    const now = this.#secondAt(this.clock.now()).at;
    const aged = <T>(
      list: readonly (T & { at: number })[],
      seconds: number,
    ): (Omit<T, "at"> & { secondsAgo: number })[] =>
      list
        .filter(({ at }) => now - at <= seconds)
        .map(({ at, ...rest }) => ({ ...rest, secondsAgo: now - at }));
    const ranked = this.#ranked.filter(({ at }) => now - at <= RANKED_SECONDS);
    return {
      total: totalOf(ranked.map(({ total }) => total)),
      rankings: byRanking((ranking) => busiest(ranked.flatMap(({ rankings }) => rankings[ranking]))),
      seconds: aged(this.#seconds, KEPT_SECONDS),
      slow: aged(this.#slow, KEPT_SECONDS),
      slowed: this.slowed.recent(now),
    };
  }

  /** Returns the totals since the start, for metrics. */
  totals(ranking: "prefixes" | "users" | "services"): NamedLoad[] {
    this.#secondAt(this.clock.now());
    return this.#totals[ranking].all();
  }

  #secondAt(nowMs: number): OpenSecond {
    const at = Math.floor(nowMs / 1000);
    if (at === this.#open.at) return this.#open;
    if (this.#open.requests > 0) this.#close(this.#open);
    return (this.#open = new OpenSecond(at));
  }

  #close(open: OpenSecond): void {
    const { at, tallies, requests, writes, failedWrites, bytes, failed, totalMs, longestMs, slowest } = open;
    const total = { requests, writes, failedWrites, bytes };
    const sorted = byRanking((ranking) => tallies[ranking].sorted());
    this.#totals.prefixes.add(at, sorted.prefixes, total);
    this.#totals.users.add(at, sorted.users, total);
    this.#totals.services.add(at, sorted.services, total);
    const rankings = byRanking((ranking) => heaviest(sorted[ranking], NAMES_MAX));
    const second = {
      at,
      requests,
      writes,
      failed,
      failedWrites,
      totalMs: tenths(totalMs),
      longestMs: tenths(longestMs),
      latencies: latenciesOf(open.latencies),
    };
    this.#ranked = [{ at, total, rankings }, ...this.#ranked].slice(0, RANKED_SECONDS);
    this.#seconds = [second, ...this.#seconds].slice(0, KEPT_SECONDS);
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

function describe(call: RoutedCall, now: number): Omit<SlowRequest, "secondsAgo"> {
  const { startedAt, attempt } = call;
  const sentAt = attempt?.sentAt ?? now;
  const inMember = memberWaitsOf(attempt?.answerHeaders);
  const rest = Object.values(inMember).reduce((left, ms) => left - ms, now - sentAt);
  return {
    operation: operationOf(call),
    key: keyOf(call),
    client: connectionText(call.address ?? "", call.service),
    user: userOf(call),
    ms: tenths(now - startedAt),
    waits: { queue: tenths(sentAt - startedAt), network: tenths(Math.max(0, rest)), ...inMember },
  };
}

/** The end of the inbox tells the instances of a service apart. */
function connectionText(address: string, service: string | undefined): string {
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

function tenths(ms: number): number {
  return Math.round(ms * 10) / 10;
}

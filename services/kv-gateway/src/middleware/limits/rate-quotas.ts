import type { AccessControl, Caller } from "@quorate/auth";
import { binaryString, type Clock, type Timer } from "@quorate/base";
import { RateLimit } from "@quorate/fair";
import type { RewrittenValue, RequestOp } from "@quorate/mvcc";
import type { QuotaDefinition, QuotaSubject } from "@quorate/state-machine";
import { quotaExceeded, type RequestFailure } from "../../call/request-failure";
import type { QuotaView } from "./quota-view";

type RateName = "writeRate" | "requestRate";

/** An amount of bytes or requests that a gateway has let through under one rate quota. */
export interface RateUse extends QuotaSubject {
  readonly isRequests: boolean;
  readonly amount: number;
}

export interface RateQuotasDependencies {
  readonly clock: Clock;
  readonly view: Pick<QuotaView, "prefixes" | "users">;
  readonly access: () => Pick<AccessControl, "checkWrite"> | undefined;
  /** Publishes this gateway's usage to the other gateways. */
  readonly publishUsage: (uses: RateUse[]) => void;
}

type CostByRate = Map<RateBucket, number>;

/**
 * A gateway collects its rate usage for this long, and then publishes it to the other gateways in one
 * message.
 */
const PUBLISH_DELAY_MS = 20;
/** A token bucket that has not been used for this long is deleted, once it has refilled completely. */
const BUCKET_IDLE_MS = 10_000;

/**
 * Enforces the write rates of prefixes and users, and the request rates of users. Each gateway also deducts
 * the other gateways' usage from its own token buckets, so a rate applies to the whole cluster. If several
 * gateways together exceed a rate at the same moment, the buckets go negative, and all gateways wait until
 * they have refilled.
 */
export class RateQuotas {
  /** The token buckets of the rate quotas that are in use, by `rateId`. */
  readonly #bucketsById = new Map<string, RateBucket>();
  readonly #unpublishedCosts: CostByRate = new Map();
  #publishTimer: Timer | undefined;
  #lastSweepAt = 0;

  constructor(private readonly dependencies: RateQuotasDependencies) {}

  get isOn(): boolean {
    const { prefixes, users } = this.dependencies.view;
    return prefixes.size > 0 || users.size > 0;
  }

  /** Counts a request of the user, or returns the failure if it is over the quota. */
  admitRequest(user: string): RequestFailure | undefined {
    const rate = this.#getOrCreateRate(this.dependencies.view.users.get(user), "requestRate");
    return rate && this.#tryCharge(new Map([[rate, 1]]));
  }

  /**
   * Counts the puts of a write, or returns the failure if it is over a quota. A refused write counts against
   * none of its quotas.
   */
  admitWrite(write: RequestOp, caller: Caller | undefined): RequestFailure | undefined {
    const costs: CostByRate = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size === 0 ? undefined : this.#tryCharge(costs);
  }

  /** True if a write rate applies to a put of this write. */
  appliesTo(write: RequestOp, caller: Caller | undefined): boolean {
    const costs: CostByRate = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size > 0;
  }

  /**
   * Charges the existing values that a completed write with `ignore_value` has stored again. This may
   * overdraw the token buckets, which then delays later writes.
   */
  charge(rewrittenValues: readonly RewrittenValue[], caller: Caller | undefined): void {
    const costs: CostByRate = new Map();
    for (const { key, bytes } of rewrittenValues) this.#addPut(costs, key, bytes, caller);
    if (costs.size > 0) this.#charge(costs, this.dependencies.clock.now());
  }

  /** Charges the usage that another gateway has reported to this gateway's token bucket. */
  chargeRemoteUsage({ prefix, user, isRequests, amount }: RateUse): void {
    const { view, clock } = this.dependencies;
    const quota = user === "" ? view.prefixes.get(prefix) : view.users.get(user);
    this.#getOrCreateRate(quota, isRequests ? "requestRate" : "writeRate")?.charge(amount, clock.now());
  }

  /**
   * Returns how many bytes or requests all gateways together let through under this quota in the last
   * complete second.
   */
  lastSecondUsage(subject: QuotaSubject, name: RateName): number {
    return this.#bucketsById.get(rateId(subject, name))?.lastSecond(this.dependencies.clock.now()) ?? 0;
  }

  close(): void {
    this.#publishTimer?.cancel();
  }

  /** Returns the bucket for a quota's rate, if it has one. A changed limit starts with a full bucket. */
  #getOrCreateRate(quota: QuotaDefinition | undefined, name: RateName): RateBucket | undefined {
    const limit = quota?.limits[name];
    if (quota === undefined || limit === undefined) return undefined;
    const id = rateId(quota, name);
    const existing = this.#bucketsById.get(id);
    if (existing?.limit === limit) return existing;
    const now = this.dependencies.clock.now();
    this.#deleteIdleBuckets(now);
    const rate = new RateBucket(quota, name, limit, now);
    this.#bucketsById.set(id, rate);
    return rate;
  }

  #deleteIdleBuckets(now: number): void {
    if (now - this.#lastSweepAt < BUCKET_IDLE_MS) return;
    this.#lastSweepAt = now;
    for (const [id, rate] of this.#bucketsById) if (rate.isIdle(now)) this.#bucketsById.delete(id);
  }

  /**
   * Adds the costs of an operation. The gateway can't know which branch of a transaction will run, so the
   * costlier one counts.
   */
  #addCosts(costs: CostByRate, operation: RequestOp, caller: Caller | undefined): void {
    if (operation.kind === "put") {
      const { key, value } = operation.request;
      return this.#addPut(costs, key, key.length + value.length, caller);
    }
    if (operation.kind !== "txn") return;
    const successCosts: CostByRate = new Map();
    const failureCosts: CostByRate = new Map();
    for (const inner of operation.request.success) this.#addCosts(successCosts, inner, caller);
    for (const inner of operation.request.failure) this.#addCosts(failureCosts, inner, caller);
    for (const [rate, cost] of successCosts)
      addCost(costs, rate, Math.max(cost, failureCosts.get(rate) ?? 0));
    for (const [rate, cost] of failureCosts) if (!successCosts.has(rate)) addCost(costs, rate, cost);
  }

  #addPut(costs: CostByRate, key: Uint8Array, bytes: number, caller: Caller | undefined): void {
    const { view, access } = this.dependencies;
    addCost(costs, this.#getOrCreateRate(caller && view.users.get(caller.user), "writeRate"), bytes);
    let prefixNode = view.prefixes.size === 0 ? undefined : view.prefixes.longestMatch(key);
    // A member will refuse a put without permission. So don't charge such a put to the prefix, or it would
    // use up the rate of the users who may write there.
    if (prefixNode === undefined || access()?.checkWrite(caller, { key, rangeEnd: undefined })) return;
    for (; prefixNode !== undefined; prefixNode = prefixNode.parent)
      addCost(costs, this.#getOrCreateRate(prefixNode.value, "writeRate"), bytes);
  }

  #tryCharge(costs: CostByRate): RequestFailure | undefined {
    const now = this.dependencies.clock.now();
    let rateWithLongestWait: RateBucket | undefined;
    for (const rate of costs.keys())
      if (rate.waitMs(now) > (rateWithLongestWait?.waitMs(now) ?? 0)) rateWithLongestWait = rate;
    if (rateWithLongestWait !== undefined) return rateWithLongestWait.refusal(now);
    this.#charge(costs, now);
    return undefined;
  }

  #charge(costs: CostByRate, now: number): void {
    for (const [rate, cost] of costs) {
      rate.charge(cost, now);
      addCost(this.#unpublishedCosts, rate, cost);
    }
    this.#publishTimer ??= this.dependencies.clock.setTimer(PUBLISH_DELAY_MS, () => this.#publishUsage());
  }

  #publishUsage(): void {
    this.#publishTimer = undefined;
    const uses = Array.from(this.#unpublishedCosts, ([{ subject, name }, amount]) => {
      return { prefix: subject.prefix, user: subject.user, isRequests: name === "requestRate", amount };
    });
    this.#unpublishedCosts.clear();
    this.dependencies.publishUsage(uses);
  }
}

function rateId({ prefix, user }: QuotaSubject, name: RateName): string {
  return user === "" ? `prefix ${binaryString(prefix)}` : `${name} ${user}`;
}

function addCost(costs: CostByRate, rate: RateBucket | undefined, cost: number): void {
  if (rate !== undefined) costs.set(rate, (costs.get(rate) ?? 0) + cost);
}

/** The token bucket for one rate of one prefix or user. It holds one second's worth of tokens. */
class RateBucket {
  readonly #bucket: RateLimit;
  #currentSecond = 0;
  #currentSecondUsage = 0;
  #previousSecondUsage = 0;

  constructor(
    readonly subject: QuotaSubject,
    readonly name: RateName,
    readonly limit: number,
    private usedAt: number,
  ) {
    this.#bucket = new RateLimit({ burst: limit, perSecond: limit });
  }

  /**
   * Returns the time until the bucket has at least one token. One token is enough for a write of any size,
   * because otherwise small writes would starve a large write.
   */
  waitMs(now: number): number {
    return this.#bucket.waitMs("", now);
  }

  isIdle(now: number): boolean {
    return now - this.usedAt >= BUCKET_IDLE_MS && this.#bucket.waitMs("", now, this.limit) === 0;
  }

  charge(amount: number, now: number): void {
    this.#bucket.charge("", now, amount);
    this.#advanceTo(now);
    this.#currentSecondUsage += amount;
    this.usedAt = now;
  }

  lastSecond(now: number): number {
    this.#advanceTo(now);
    return this.#previousSecondUsage;
  }

  /**
   * Returns the failure for an exceeded rate. The usage in the failure is the number of tokens that are
   * missing from the bucket: its capacity plus the overdraft.
   */
  refusal(now: number): RequestFailure {
    const { subject, name, limit } = this;
    const waitMs = this.waitMs(now);
    const usage = Math.max(limit, limit - 1 + Math.round((waitMs * limit) / 1000));
    const retryMs = Math.ceil(waitMs);
    return quotaExceeded({ prefix: subject.prefix, user: subject.user, name, limit, use: usage, retryMs });
  }

  #advanceTo(now: number): void {
    const second = Math.floor(now / 1000);
    if (second === this.#currentSecond) return;
    this.#previousSecondUsage = second === this.#currentSecond + 1 ? this.#currentSecondUsage : 0;
    this.#currentSecondUsage = 0;
    this.#currentSecond = second;
  }
}

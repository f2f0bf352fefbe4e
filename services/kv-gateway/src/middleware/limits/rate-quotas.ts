import type { AccessControl, Caller } from "@quorate/auth";
import { binaryString, type Clock, type Timer } from "@quorate/base";
import { RateLimit } from "@quorate/fair";
import type { RewrittenValue, RequestOp } from "@quorate/mvcc";
import type { QuotaDefinition, QuotaSubject } from "@quorate/state-machine";
import { quotaExceeded, type RequestFailure } from "../../call/request-failure";
import type { QuotaView } from "./quota-view";

type RateName = "writeRate" | "requestRate";

/**
 * The bytes or requests that one gateway has admitted under one rate quota since it last published its usage.
 */
export interface RateUse extends QuotaSubject {
  /** True if `amount` counts requests, false if it counts written bytes. */
  readonly isRequests: boolean;
  readonly amount: number;
}

export interface RateQuotasDependencies {
  readonly clock: Clock;
  /** The gateway's copy of the quota definitions, by key prefix and by user. */
  readonly view: Pick<QuotaView, "prefixes" | "users">;
  /** Returns the checker of permissions, if the gateway has one. */
  readonly access: () => Pick<AccessControl, "checkWrite"> | undefined;
  /** Publishes this gateway's usage to the other gateways. */
  readonly publishUsage: (uses: RateUse[]) => void;
}

/** The tokens (bytes or requests) to take from each token bucket. */
type TokensByBucket = Map<RateBucket, number>;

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
  /** The tokens that this gateway has taken, and has not yet reported to the other gateways. */
  readonly #unpublishedCosts: TokensByBucket = new Map();
  #publishTimer: Timer | undefined;
  #lastIdleBucketCheckAt = 0;

  constructor(private readonly dependencies: RateQuotasDependencies) {}

  /** True if any prefix or user has a quota. */
  get isOn(): boolean {
    const { prefixes, users } = this.dependencies.view;
    return prefixes.size > 0 || users.size > 0;
  }

  /** Counts a request of the user, or returns the failure if it is over the quota. */
  admitRequest(user: string): RequestFailure | undefined {
    const bucket = this.#getOrCreateBucket(this.dependencies.view.users.get(user), "requestRate");
    return bucket && this.#tryCharge(new Map([[bucket, 1]]));
  }

  /**
   * Counts the puts of a write, or returns the failure if it is over a quota. A refused write counts against
   * none of its quotas.
   */
  admitWrite(write: RequestOp, caller: Caller | undefined): RequestFailure | undefined {
    const costs: TokensByBucket = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size === 0 ? undefined : this.#tryCharge(costs);
  }

  /** True if a write rate applies to a put of this write. */
  appliesTo(write: RequestOp, caller: Caller | undefined): boolean {
    const costs: TokensByBucket = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size > 0;
  }

  /**
   * Takes tokens for a completed write with `ignore_value`. Such a write stores the existing values again,
   * although its request doesn't contain them. The token buckets may go negative, which delays later writes.
   */
  charge(rewrittenValues: readonly RewrittenValue[], caller: Caller | undefined): void {
    const costs: TokensByBucket = new Map();
    for (const { key, bytes } of rewrittenValues) this.#addPutCosts(costs, key, bytes, caller);
    if (costs.size > 0) this.#charge(costs, this.dependencies.clock.now());
  }

  /** Takes the tokens that another gateway has used from this gateway's token bucket for the same quota. */
  chargeRemoteUsage({ prefix, user, isRequests, amount }: RateUse): void {
    const { view, clock } = this.dependencies;
    const quota = user === "" ? view.prefixes.get(prefix) : view.users.get(user);
    this.#getOrCreateBucket(quota, isRequests ? "requestRate" : "writeRate")?.charge(amount, clock.now());
  }

  /**
   * Returns how many bytes or requests all gateways together let through under this quota in the last
   * complete second.
   */
  lastSecondUsage(subject: QuotaSubject, rateName: RateName): number {
    return this.#bucketsById.get(rateId(subject, rateName))?.lastSecond(this.dependencies.clock.now()) ?? 0;
  }

  close(): void {
    this.#publishTimer?.cancel();
  }

  /** Returns the bucket for a quota's rate, if it has one. A changed limit starts with a full bucket. */
  #getOrCreateBucket(quota: QuotaDefinition | undefined, rateName: RateName): RateBucket | undefined {
    const limit = quota?.limits[rateName];
    if (quota === undefined || limit === undefined) return undefined;
    const id = rateId(quota, rateName);
    const existing = this.#bucketsById.get(id);
    if (existing?.limit === limit) return existing;
    const now = this.dependencies.clock.now();
    this.#deleteIdleBuckets(now);
    const bucket = new RateBucket(quota, rateName, limit, now);
    this.#bucketsById.set(id, bucket);
    return bucket;
  }

  #deleteIdleBuckets(now: number): void {
    if (now - this.#lastIdleBucketCheckAt < BUCKET_IDLE_MS) return;
    this.#lastIdleBucketCheckAt = now;
    for (const [id, bucket] of this.#bucketsById) if (bucket.isIdle(now)) this.#bucketsById.delete(id);
  }

  /**
   * Adds the bytes that an operation writes to `costs`. The gateway can't know which branch of a transaction
   * will run, so each bucket is charged for the branch that writes more.
   */
  #addCosts(costs: TokensByBucket, operation: RequestOp, caller: Caller | undefined): void {
    if (operation.kind === "put") {
      const { key, value } = operation.request;
      return this.#addPutCosts(costs, key, key.length + value.length, caller);
    }
    if (operation.kind !== "txn") return;
    const successCosts: TokensByBucket = new Map();
    const failureCosts: TokensByBucket = new Map();
    for (const branchOperation of operation.request.success)
      this.#addCosts(successCosts, branchOperation, caller);
    for (const branchOperation of operation.request.failure)
      this.#addCosts(failureCosts, branchOperation, caller);
    for (const [bucket, cost] of successCosts)
      addCost(costs, bucket, Math.max(cost, failureCosts.get(bucket) ?? 0));
    for (const [bucket, cost] of failureCosts) if (!successCosts.has(bucket)) addCost(costs, bucket, cost);
  }

  #addPutCosts(costs: TokensByBucket, key: Uint8Array, bytes: number, caller: Caller | undefined): void {
    const { view, access } = this.dependencies;
    addCost(costs, this.#getOrCreateBucket(caller && view.users.get(caller.user), "writeRate"), bytes);
    let prefixNode = view.prefixes.size === 0 ? undefined : view.prefixes.longestMatch(key);
    // A member will refuse a put without permission. So don't charge such a put to the prefix, or it would
    // use up the rate of the users who may write there.
    if (prefixNode === undefined || access()?.checkWrite(caller, { key, rangeEnd: undefined })) return;
    for (; prefixNode !== undefined; prefixNode = prefixNode.parent)
      addCost(costs, this.#getOrCreateBucket(prefixNode.value, "writeRate"), bytes);
  }

  #tryCharge(costs: TokensByBucket): RequestFailure | undefined {
    const now = this.dependencies.clock.now();
    let bucketWithLongestWait: RateBucket | undefined;
    for (const bucket of costs.keys())
      if (bucket.waitMs(now) > (bucketWithLongestWait?.waitMs(now) ?? 0)) bucketWithLongestWait = bucket;
    if (bucketWithLongestWait !== undefined) return bucketWithLongestWait.refusal(now);
    this.#charge(costs, now);
    return undefined;
  }

  #charge(costs: TokensByBucket, now: number): void {
    for (const [bucket, cost] of costs) {
      bucket.charge(cost, now);
      addCost(this.#unpublishedCosts, bucket, cost);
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

function rateId({ prefix, user }: QuotaSubject, rateName: RateName): string {
  return user === "" ? `prefix ${binaryString(prefix)}` : `${rateName} ${user}`;
}

function addCost(costs: TokensByBucket, bucket: RateBucket | undefined, cost: number): void {
  if (bucket !== undefined) costs.set(bucket, (costs.get(bucket) ?? 0) + cost);
}

/** The token bucket for one rate of one prefix or user. It holds one second's worth of tokens. */
class RateBucket {
  readonly #bucket: RateLimit;
  /** The second of the clock that `#currentSecondUsage` counts. */
  #currentSecond = 0;
  #currentSecondUsage = 0;
  #previousSecondUsage = 0;

  constructor(
    readonly subject: QuotaSubject,
    readonly name: RateName,
    readonly limit: number,
    /** When tokens were last taken, or else when the bucket was created. */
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

  /** Returns the tokens that were taken in the last complete second. */
  lastSecond(now: number): number {
    this.#advanceTo(now);
    return this.#previousSecondUsage;
  }

  /**
   * Returns the failure for an exceeded rate. The failure reports a usage, which is the bucket's capacity
   * plus the number of tokens by which the bucket is negative.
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

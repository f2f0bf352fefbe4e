import type { AccessControl, Caller } from "@quorate/auth";
import { binaryString, type Clock, type Timer } from "@quorate/base";
import { RateLimit } from "@quorate/fair";
import type { RewrittenValue, RequestOp } from "@quorate/mvcc";
import type { QuotaDefinition, QuotaSubject } from "@quorate/state-machine";
import { quotaExceeded, type RequestFailure } from "../../call/request-failure";
import type { QuotaView } from "./quota-view";

type RateName = "writeRate" | "requestRate";

/** Bytes or requests that a gateway has admitted. */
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

type Costs = Map<Rate, number>;

/** Usage within this time is published in one message. */
const PUBLISH_DELAY_MS = 20;
/** A rate without use for this long is forgotten, once its debt is paid. */
const IDLE_MS = 10_000;

/**
 * Enforces the write rates of prefixes and users, and the request rates of users. Each gateway also takes
 * from its token buckets what the others have admitted. So a rate holds for the cluster: what several
 * gateways admit at the same moment becomes a debt that all wait for.
 */
export class RateQuotas {
  /** The rates in use. */
  readonly #rates = new Map<string, Rate>();
  readonly #unpublishedCosts: Costs = new Map();
  #timer: Timer | undefined;
  #sweptAt = 0;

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
    const costs: Costs = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size === 0 ? undefined : this.#tryCharge(costs);
  }

  /** True if a write rate applies to a put of this write. */
  appliesTo(write: RequestOp, caller: Caller | undefined): boolean {
    const costs: Costs = new Map();
    this.#addCosts(costs, write, caller);
    return costs.size > 0;
  }

  /**
   * Counts the values that a completed write has stored beyond those of its request. Later writes wait for
   * that debt.
   */
  charge(rewrittenValues: readonly RewrittenValue[], caller: Caller | undefined): void {
    const costs: Costs = new Map();
    for (const { key, bytes } of rewrittenValues) this.#addPut(costs, key, bytes, caller);
    if (costs.size > 0) this.#charge(costs, this.dependencies.clock.now());
  }

  /** Counts what another gateway has admitted. */
  chargeRemoteUsage({ prefix, user, isRequests, amount }: RateUse): void {
    const { view, clock } = this.dependencies;
    const quota = user === "" ? view.prefixes.get(prefix) : view.users.get(user);
    this.#getOrCreateRate(quota, isRequests ? "requestRate" : "writeRate")?.charge(amount, clock.now());
  }

  /** Returns what the cluster has admitted in the last whole second. */
  lastSecondUsage(subject: QuotaSubject, name: RateName): number {
    return this.#rates.get(rateId(subject, name))?.lastSecond(this.dependencies.clock.now()) ?? 0;
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Returns the bucket for a quota's rate, if it has one. A changed limit starts with a full bucket. */
  #getOrCreateRate(quota: QuotaDefinition | undefined, name: RateName): Rate | undefined {
    const limit = quota?.limits[name];
    if (quota === undefined || limit === undefined) return undefined;
    const id = rateId(quota, name);
    const existing = this.#rates.get(id);
    if (existing?.limit === limit) return existing;
    const now = this.dependencies.clock.now();
    this.#sweep(now);
    const rate = new Rate(quota, name, limit, now);
    this.#rates.set(id, rate);
    return rate;
  }

  #sweep(now: number): void {
    if (now - this.#sweptAt < IDLE_MS) return;
    this.#sweptAt = now;
    for (const [id, rate] of this.#rates) if (rate.isIdle(now)) this.#rates.delete(id);
  }

  /**
   * Adds the costs of an operation. The gateway can't know which branch of a transaction will run, so the
   * costlier one counts.
   */
  #addCosts(costs: Costs, operation: RequestOp, caller: Caller | undefined): void {
    if (operation.kind === "put") {
      const { key, value } = operation.request;
      return this.#addPut(costs, key, key.length + value.length, caller);
    }
    if (operation.kind !== "txn") return;
    const success: Costs = new Map();
    const failure: Costs = new Map();
    for (const inner of operation.request.success) this.#addCosts(success, inner, caller);
    for (const inner of operation.request.failure) this.#addCosts(failure, inner, caller);
    for (const [rate, cost] of success) addCost(costs, rate, Math.max(cost, failure.get(rate) ?? 0));
    for (const [rate, cost] of failure) if (!success.has(rate)) addCost(costs, rate, cost);
  }

  #addPut(costs: Costs, key: Uint8Array, bytes: number, caller: Caller | undefined): void {
    const { view, access } = this.dependencies;
    addCost(costs, this.#getOrCreateRate(caller && view.users.get(caller.user), "writeRate"), bytes);
    let entry = view.prefixes.size === 0 ? undefined : view.prefixes.longestMatch(key);
    // A member will refuse a put without permission. It must not use up the rate of those who may write here.
    if (entry === undefined || access()?.checkWrite(caller, { key, rangeEnd: undefined })) return;
    for (; entry !== undefined; entry = entry.parent)
      addCost(costs, this.#getOrCreateRate(entry.value, "writeRate"), bytes);
  }

  #tryCharge(costs: Costs): RequestFailure | undefined {
    const now = this.dependencies.clock.now();
    let slowest: Rate | undefined;
    for (const rate of costs.keys()) if (rate.waitMs(now) > (slowest?.waitMs(now) ?? 0)) slowest = rate;
    if (slowest !== undefined) return slowest.refusal(now);
    this.#charge(costs, now);
    return undefined;
  }

  #charge(costs: Costs, now: number): void {
    for (const [rate, cost] of costs) {
      rate.charge(cost, now);
      addCost(this.#unpublishedCosts, rate, cost);
    }
    this.#timer ??= this.dependencies.clock.setTimer(PUBLISH_DELAY_MS, () => this.#publishUsage());
  }

  #publishUsage(): void {
    this.#timer = undefined;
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

function addCost(costs: Costs, rate: Rate | undefined, cost: number): void {
  if (rate !== undefined) costs.set(rate, (costs.get(rate) ?? 0) + cost);
}

/** The token bucket for one rate of one prefix or user. It holds one second's worth of tokens. */
class Rate {
  readonly #bucket: RateLimit;
  #second = 0;
  #current = 0;
  #previous = 0;

  constructor(
    readonly subject: QuotaSubject,
    readonly name: RateName,
    readonly limit: number,
    private usedAt: number,
  ) {
    this.#bucket = new RateLimit({ burst: limit, perSecond: limit });
  }

  /**
   * Returns the time until the bucket has one token, which admits a write of any size. Otherwise small writes
   * would starve a large one.
   */
  waitMs(now: number): number {
    return this.#bucket.waitMs("", now);
  }

  isIdle(now: number): boolean {
    return now - this.usedAt >= IDLE_MS && this.#bucket.waitMs("", now, this.limit) === 0;
  }

  charge(amount: number, now: number): void {
    this.#bucket.charge("", now, amount);
    this.#advanceTo(now);
    this.#current += amount;
    this.usedAt = now;
  }

  lastSecond(now: number): number {
    this.#advanceTo(now);
    return this.#previous;
  }

  /**
   * Returns the failure for an exceeded rate. The reported usage is what the bucket lacks: its full size,
   * plus the debt.
   */
  refusal(now: number): RequestFailure {
    const { subject, name, limit } = this;
    const waitMs = this.waitMs(now);
    const use = Math.max(limit, limit - 1 + Math.round((waitMs * limit) / 1000));
    const retryMs = Math.ceil(waitMs);
    return quotaExceeded({ prefix: subject.prefix, user: subject.user, name, limit, use, retryMs });
  }

  #advanceTo(now: number): void {
    const second = Math.floor(now / 1000);
    if (second === this.#second) return;
    this.#previous = second === this.#second + 1 ? this.#current : 0;
    this.#current = 0;
    this.#second = second;
  }
}

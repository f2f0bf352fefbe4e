import type { AccessControl } from "@quorate/auth";
import { copyBytes, EMPTY_BYTES, type Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode } from "@quorate/protocol";
import { WatcherQuotas } from "@quorate/tokens";
import type { Subscription, Transport } from "@quorate/transport";
import { quotaDefinitionFromWire, type Subjects } from "@quorate/wire";
import type { ApiMethod } from "../../call/api-method";
import type { QuotaView } from "./quota-view";
import { RateQuotas } from "./rate-quotas";

const { TokenUses } = quorate.internal.v1;
const { Quota, QuotaRemoveRequest, QuotaSetResponse } = quorate.api.v1;

export interface QuotaGuardDependencies {
  readonly transport: Pick<Transport, "publish" | "subscribe">;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly view: QuotaView;
  readonly access: () => AccessControl | undefined;
  readonly watchersByUser: () => ReadonlyMap<string, number>;
}

/**
 * Enforces the rate quotas and the watcher quotas, together with the other gateways. The members can't
 * enforce these, because rates and watchers are not part of the replicated state.
 */
export class QuotaGuard {
  readonly rates: RateQuotas;
  readonly watchers: WatcherQuotas;
  /**
   * The number of quota changes that this gateway has made or been notified of. `QuotaSampler` notices a
   * change by it.
   */
  changeCount = 0;
  /** The cached watcher limits by user; `undefined` after the quotas have changed. */
  #watcherLimits: Map<string, number> | undefined;
  #subscription: Subscription | undefined;

  /** @param id This gateway's id in messages to other gateways. It is random, and new at each start. */
  constructor(
    private readonly id: string,
    private readonly dependencies: QuotaGuardDependencies,
  ) {
    const { view, watchersByUser: countOpenWatchers } = dependencies;
    this.rates = new RateQuotas({
      ...dependencies,
      publishUsage: (uses) => this.#broadcast({ rates: { sender: id, uses } }),
    });
    const getWatcherLimits = (): Map<string, number> => (this.#watcherLimits ??= collectWatcherLimits(view));
    this.watchers = new WatcherQuotas(id, { ...dependencies, countOpenWatchers, limits: getWatcherLimits });
    view.onChange(() => {
      this.#watcherLimits = undefined;
      this.watchers.limitsChanged();
    });
  }

  start(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription = transport.subscribe(subjects.tokenUses, ({ payload }) =>
      tryDecode((bytes) => this.#onMessage(bytes), payload),
    );
    this.watchers.start();
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.rates.close();
    this.watchers.close();
  }

  /**
   * Wraps QuotaSet or QuotaRemove so that the other gateways are notified of the change at once. A gateway
   * that misses the notification learns of the change within seconds.
   */
  withBroadcast(change: "set" | "remove", method: ApiMethod): ApiMethod {
    return (request, context, done) =>
      method(request, context, (outcome) => {
        if (outcome.kind === "ok") {
          const quota =
            change === "set"
              ? QuotaSetResponse.decode(outcome.bytes).quota
              : QuotaRemoveRequest.decode(request);
          this.changeCount += 1;
          this.#broadcast({ changedQuota: { sender: this.id, quota: Quota.encode(quota ?? {}).finish() } });
        }
        done(outcome);
      });
  }

  #onMessage(payload: Uint8Array): void {
    const { rates, changedQuota } = decodeMessage("TokenUses", TokenUses, payload);
    if (changedQuota?.quota != null && changedQuota.sender !== this.id) {
      this.changeCount += 1;
      this.dependencies.view.applyChange(
        quotaDefinitionFromWire(decodeMessage("Quota", Quota, copyBytes(changedQuota.quota))),
      );
    }
    if (rates?.sender === this.id) return;
    for (const { prefix, user, isRequests, amount } of rates?.uses ?? [])
      this.rates.chargeRemoteUsage({
        prefix: prefix ?? EMPTY_BYTES,
        user: user ?? "",
        isRequests: isRequests === true,
        amount: amount ?? 0,
      });
  }

  #broadcast(message: quorate.internal.v1.TokenUses.$Properties): void {
    const { transport, subjects } = this.dependencies;
    transport.publish(subjects.tokenUses, TokenUses.encode(message).finish());
  }
}

function collectWatcherLimits({ users }: QuotaView): Map<string, number> {
  const limits = new Map<string, number>();
  for (const [user, quota] of users)
    if (quota.limits.watchers !== undefined) limits.set(user, quota.limits.watchers);
  return limits;
}

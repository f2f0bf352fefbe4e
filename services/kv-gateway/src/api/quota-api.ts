import { copyBytes, type ActorRef, type Clock } from "@quorate/base";
import { decodeMessage, quorate, saturatingNumber } from "@quorate/protocol";
import { withDefaultLimits, validateQuotaCommand, type QuotaDefinition } from "@quorate/state-machine";
import { encodeQuotaCommand, encodeQuotaQuery, quotaDefinitionFromWire, quotaErrorText } from "@quorate/wire";
import { fail, type ResponseCallback, type ApiMethod, type CallContext } from "../call/api-method";
import type { ReadCall, WriteCall } from "../call/routed-call";
import type { QuotaView } from "../middleware/limits/quota-view";
import type { ApiCalls } from "./api-calls";

export interface QuotaApiDependencies {
  readonly calls: ApiCalls;
  readonly clock: Clock;
  readonly proposer: ActorRef<WriteCall>;
  readonly readers: Readonly<Record<"linearizable" | "serializable", ActorRef<ReadCall>>>;
  /** This gateway's cached copy of the quotas. */
  readonly view: QuotaView;
}

/**
 * The longest time for which the response to `Quotas.Set` waits for the members to count the keys under the
 * quota's prefix.
 */
const KEY_COUNT_WAIT_MS_MAX = 3000;
const KEY_COUNT_POLL_MS = 50;

/**
 * Implements the Quotas service. Changes go through the Raft log, and the members check the caller's
 * permission.
 */
export class QuotaApi {
  constructor(private readonly dependencies: QuotaApiDependencies) {}

  readonly set: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeMessage("QuotaSetRequest", quorate.api.v1.QuotaSetRequest, bytes);
      const deadline = this.dependencies.clock.now() + Math.min(context.timeoutMs / 2, KEY_COUNT_WAIT_MS_MAX);
      this.#proposeChange("set", quotaDefinitionFromWire(request), context, (outcome) => {
        if (outcome.kind === "failed") return done(outcome);
        const response = quorate.api.v1.QuotaSetResponse.decode(copyBytes(outcome.bytes));
        this.#respondWhenCounted(response, deadline, context, done);
      });
    });

  readonly remove: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeMessage("QuotaRemoveRequest", quorate.api.v1.QuotaRemoveRequest, bytes);
      this.#proposeChange("remove", quotaDefinitionFromWire(request), context, done);
    });

  readonly list: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { calls, readers } = this.dependencies;
      const request = decodeMessage("QuotaListRequest", quorate.api.v1.QuotaListRequest, bytes);
      if (saturatingNumber(request.limit) < 0)
        return fail(done, "quota-invalid", "quorate: the limit of a list must not be negative");
      if (calls.isTooLarge(bytes)) return "too-large";
      const query = encodeQuotaQuery(request);
      const reader = request.serializable ? readers.serializable : readers.linearizable;
      return calls.send(reader, "quotas", query, context, done);
    });

  /** Proposes a quota change. The change is made even if the caller disconnects. */
  #proposeChange(
    action: "set" | "remove",
    definition: QuotaDefinition,
    context: CallContext,
    done: ResponseCallback,
  ): void {
    const { calls, proposer, view } = this.dependencies;
    const quota = { ...definition, prefix: copyBytes(definition.prefix) };
    const invalidReason = validateQuotaCommand({ action, ...quota });
    if (invalidReason !== undefined)
      return fail(done, "quota-invalid", quotaErrorText({ code: "quota-invalid", why: invalidReason }));
    const command = encodeQuotaCommand({ action, ...quota });
    if (calls.isTooLarge(command)) return fail(done, "too-large");
    calls.send(proposer, "quota", command, context, (outcome) => {
      // Update this gateway's cached quotas before responding, so that the caller's next request already sees
      // the change.
      if (outcome.kind === "ok") view.applyChange({ ...quota, limits: withDefaultLimits(quota.limits) });
      done(outcome);
    });
  }

  /**
   * Responds once the quota's keys are counted, or at the deadline. A large prefix is counted in steps, and
   * its quota is fully enforced only afterwards.
   */
  #respondWhenCounted(
    response: quorate.api.v1.QuotaSetResponse.$Properties,
    deadline: number,
    context: CallContext,
    done: ResponseCallback,
  ): void {
    const { calls, clock, readers } = this.dependencies;
    const { prefix, use } = response.quota!;
    if (use?.counting !== true || clock.now() >= deadline)
      return done({ kind: "ok", bytes: quorate.api.v1.QuotaSetResponse.encode(response).finish() });
    clock.setTimer(KEY_COUNT_POLL_MS, () => {
      const query = encodeQuotaQuery({ prefix: prefix!, limit: 1 });
      const pollContext = { ...context, timeoutMs: Math.max(deadline - clock.now(), KEY_COUNT_POLL_MS) };
      calls.send(readers.linearizable, "quotas", query, pollContext, (outcome) => {
        const page =
          outcome.kind === "ok" ? quorate.api.v1.QuotaListResponse.decode(outcome.bytes) : undefined;
        // If the quota was removed meanwhile, the first listed quota may belong to a longer prefix. So
        // compare the prefix lengths.
        const currentUsage = page?.quotas.find((quota) => quota.prefix?.length === prefix!.length)?.use;
        const quota = { ...response.quota, use: currentUsage ?? use };
        this.#respondWhenCounted({ ...response, quota }, currentUsage == null ? 0 : deadline, context, done);
      });
    });
  }
}

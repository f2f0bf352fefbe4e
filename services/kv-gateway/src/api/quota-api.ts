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
  readonly view: QuotaView;
}

/** How long the response to a new quota waits for its keys to be counted, and the polling interval. */
const COUNTING_MS_MAX = 3000;
const COUNTING_PAUSE_MS = 50;

/** The service Quotas. Changes go through the log, and the members check who may make them. */
export class QuotaApi {
  constructor(private readonly dependencies: QuotaApiDependencies) {}

  readonly set: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeMessage("QuotaSetRequest", quorate.api.v1.QuotaSetRequest, bytes);
      const deadline = this.dependencies.clock.now() + Math.min(context.timeoutMs / 2, COUNTING_MS_MAX);
      this.#change("set", quotaDefinitionFromWire(request), context, (outcome) => {
        if (outcome.kind === "failed") return done(outcome);
        const response = quorate.api.v1.QuotaSetResponse.decode(copyBytes(outcome.bytes));
        this.#respondWhenCounted(response, deadline, context, done);
      });
    });

  readonly remove: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const request = decodeMessage("QuotaRemoveRequest", quorate.api.v1.QuotaRemoveRequest, bytes);
      this.#change("remove", quotaDefinitionFromWire(request), context, done);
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

  /** Proposes a change of a quota. It is made even if its caller has disconnected. */
  #change(
    action: "set" | "remove",
    definition: QuotaDefinition,
    context: CallContext,
    done: ResponseCallback,
  ): void {
    const { calls, proposer, view } = this.dependencies;
    const quota = { ...definition, prefix: copyBytes(definition.prefix) };
    const why = validateQuotaCommand({ action, ...quota });
    if (why !== undefined) return fail(done, "quota-invalid", quotaErrorText({ code: "quota-invalid", why }));
    const command = encodeQuotaCommand({ action, ...quota });
    if (calls.isTooLarge(command)) return fail(done, "too-large");
    calls.send(proposer, "quota", command, context, (outcome) => {
      // This gateway knows the change before its caller does.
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
    clock.setTimer(COUNTING_PAUSE_MS, () => {
      const query = encodeQuotaQuery({ prefix: prefix!, limit: 1 });
      const pollContext = { ...context, timeoutMs: Math.max(deadline - clock.now(), COUNTING_PAUSE_MS) };
      calls.send(readers.linearizable, "quotas", query, pollContext, (outcome) => {
        const page =
          outcome.kind === "ok" ? quorate.api.v1.QuotaListResponse.decode(outcome.bytes) : undefined;
        // The quota may have been removed, and the first one may then be that of a longer prefix.
        const currentUse = page?.quotas.find((quota) => quota.prefix?.length === prefix!.length)?.use;
        const quota = { ...response.quota, use: currentUse ?? use };
        this.#respondWhenCounted({ ...response, quota }, currentUse == null ? 0 : deadline, context, done);
      });
    });
  }
}

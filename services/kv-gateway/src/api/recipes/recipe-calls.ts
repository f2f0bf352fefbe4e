import type { Clock } from "@quorate/base";
import { DecodeError, decodeMessage } from "@quorate/protocol";
import type { ApiCalls } from "../api-calls";
import {
  type ResponseCallback,
  type Abandonable,
  type ApiMethod,
  type CallContext,
  fail,
} from "../../call/api-method";
import type { CallOutcome } from "../../call/routed-call";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import { RecipeError, REPLACED_BY_RETRY, type Caller, type RecipeStore } from "./recipe-store";

/** The maximum delay of a Node.js timer, about 24 days. A longer timeout is treated as no timeout. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * The maximum number of callers that wait for the same entry in the queue of a lock or an election. These
 * callers are a request and its retries. Each of them keeps its request in memory.
 */
const CALLERS_PER_ENTRY_MAX = 16;

/** A running lock or election call, with the callbacks that wait for its response, oldest first. */
interface RunningCall {
  /** Aborts the call. */
  readonly call: AbortController;
  readonly callers: ResponseCallback[];
}

interface RequestDecoder<Request> {
  decode(bytes: Uint8Array): Request;
}

/**
 * Runs the calls of the Lock and Election services. It limits their number, and aborts a call when its caller
 * disconnects, its deadline passes or the gateway stops. An aborted call counts towards the limit until its
 * key has been deleted.
 *
 * A caller over NATS may give up and retry, and NATS doesn't report that. Without a deadline, its earlier
 * call would keep waiting. So a retry replaces the earlier call, and both callers get the retry's response.
 */
export class RecipeCalls {
  readonly #runningCalls = new Set<AbortController>();
  /** The calls that a retry would replace, by method, user and queue entry. */
  readonly #replaceableCalls = new Map<string, RunningCall>();
  #runningCleanupCount = 0;
  #isStopping = false;
  readonly #cleanupAbortController = new AbortController();

  constructor(
    /**
     * The maximum number of concurrent calls. Most calls are waiting for a lock or an election. Further calls
     * fail with "too many requests".
     */
    private readonly callsMax: number,
    private readonly calls: ApiCalls,
    private readonly store: RecipeStore,
    private readonly clock: Clock,
  ) {}

  /** True if no call runs and no key has to be deleted. */
  get idle(): boolean {
    return this.#callAndCleanupCount === 0;
  }

  /**
   * Creates an API method of the Lock or Election service.
   *
   * @param run Must stop when the caller's signal is aborted.
   * @param queueEntryId Returns the same string for a request and its retries.
   */
  method<Request>(
    requestTypeName: string,
    requestDecoder: RequestDecoder<Request>,
    run: (request: Request, caller: Caller) => Promise<Uint8Array>,
    queueEntryId?: (request: Request) => string | undefined,
  ): ApiMethod {
    return (bytes, context, done) =>
      this.calls.runChecked(context, done, () => {
        const request = decodeMessage(requestTypeName, requestDecoder, bytes);
        if (this.#isStopping) return "stopped";
        const mayDisconnectUnnoticed =
          context.client?.protocol === "nats" && context.timeoutMs > TIMER_MS_MAX;
        const entryId = mayDisconnectUnnoticed ? queueEntryId?.(request) : undefined;
        const retryKey = entryId && JSON.stringify([requestTypeName, context.caller?.user, entryId]);
        const earlierCall = retryKey === undefined ? undefined : this.#replaceableCalls.get(retryKey);
        if (earlierCall === undefined && this.#callAndCleanupCount >= this.callsMax)
          return "too-many-requests";
        const runningCall = {
          call: new AbortController(),
          callers: [...(earlierCall?.callers.splice(0) ?? []), done],
        };
        earlierCall?.call.abort(REPLACED_BY_RETRY);
        if (runningCall.callers.length > CALLERS_PER_ENTRY_MAX)
          fail(runningCall.callers.shift()!, "deadline-exceeded");
        return this.#startCall((caller) => run(request, caller), context, runningCall, retryKey);
      });
  }

  /**
   * Runs a cleanup, such as deleting a contender's key, in the background. `attempt` is retried until the
   * cluster responds.
   */
  readonly cleanUpInBackground = (attempt: () => Promise<unknown>): void => {
    this.#runningCleanupCount += 1;
    const onFinished = (): void => void (this.#runningCleanupCount -= 1);
    // A permanent failure also ends the cleanup. For example, the caller may have lost the permission to
    // delete the key.
    this.store.retryWhileTemporary(attempt, this.#cleanupAbortController.signal).then(onFinished, onFinished);
  };

  /** Aborts all calls and refuses new calls. The background deletion of the aborted calls' keys continues. */
  stop(): void {
    this.#isStopping = true;
    for (const call of [...this.#runningCalls]) call.abort(RecipeError.of("stopped"));
  }

  /** Like `stop`, but also aborts the background deletion of keys. */
  close(): void {
    this.stop();
    this.#cleanupAbortController.abort(RecipeError.of("stopped"));
  }

  get #callAndCleanupCount(): number {
    return this.#runningCalls.size + this.#runningCleanupCount;
  }

  #startCall(
    run: (caller: Caller) => Promise<Uint8Array>,
    context: CallContext,
    runningCall: RunningCall,
    retryKey: string | undefined,
  ): Abandonable {
    const { call, callers } = runningCall;
    if (retryKey !== undefined) this.#replaceableCalls.set(retryKey, runningCall);
    this.#runningCalls.add(call);
    const { timeoutMs } = context;
    const deadlineTimer =
      timeoutMs > TIMER_MS_MAX
        ? undefined
        : this.clock.setTimer(timeoutMs, () => call.abort(RecipeError.of("deadline-exceeded")));
    const settle = (createOutcome: () => CallOutcome): void => {
      this.#runningCalls.delete(call);
      if (retryKey !== undefined && this.#replaceableCalls.get(retryKey) === runningCall)
        this.#replaceableCalls.delete(retryKey);
      deadlineTimer?.cancel();
      for (const done of callers.splice(0)) done(createOutcome());
    };
    run({ context, signal: call.signal }).then(
      (bytes) => settle(() => ({ kind: "ok", bytes })),
      (error: unknown) => settle(() => ({ kind: "failed", failure: toRequestFailure(error) })),
    );
    return {
      abandon: () => {
        callers.pop();
        call.abort(RecipeError.of("stopped"));
      },
    };
  }
}

/**
 * Converts an error to the failure that the caller gets.
 *
 * @throws Rethrows any unexpected error, because that is a bug.
 */
export function toRequestFailure(error: unknown): RequestFailure {
  if (error instanceof RecipeError) return error.failure;
  if (error instanceof DecodeError) return definiteFailure("internal", error.message);
  throw error;
}

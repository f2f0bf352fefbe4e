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

/** The longest delay of a timer, 24 days. A longer deadline counts as none. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * The most callers that wait for one queue entry: a request and its retries. Each keeps the memory of its
 * request.
 */
const CALLERS_PER_ENTRY_MAX = 16;

/** A running call, and the callers that get its response, oldest first. */
interface RunningCall {
  readonly call: AbortController;
  readonly callers: ResponseCallback[];
}

interface MessageType<Request> {
  decode(bytes: Uint8Array): Request;
}

/**
 * Runs the calls of locks and elections. It limits their number, and aborts a call when its caller leaves,
 * its deadline passes or the gateway stops. A call whose key is still to be deleted counts until that is
 * done.
 *
 * NATS doesn't report when a caller without a deadline gives up and retries. So a retry replaces the earlier
 * call, and both get its response.
 */
export class RecipeCalls {
  readonly #running = new Set<AbortController>();
  /** The calls that a retry would replace, by method, user and queue entry. */
  readonly #replaceable = new Map<string, RunningCall>();
  #cleanups = 0;
  #isStopping = false;
  readonly #closed = new AbortController();

  constructor(
    /**
     * Calls that may run at once. Most of them wait for another contender. One more fails with "too many
     * requests".
     */
    private readonly callsMax: number,
    private readonly calls: ApiCalls,
    private readonly store: RecipeStore,
    private readonly clock: Clock,
  ) {}

  /** True if no call runs and no key has to be deleted. */
  get idle(): boolean {
    return this.#count === 0;
  }

  /**
   * Creates an API method.
   *
   * @param run Must stop when the caller's signal is aborted.
   * @param queueEntryId Returns the same string for a request and its retries.
   */
  method<Request>(
    name: string,
    type: MessageType<Request>,
    run: (request: Request, caller: Caller) => Promise<Uint8Array>,
    queueEntryId?: (request: Request) => string | undefined,
  ): ApiMethod {
    return (bytes, context, done) =>
      this.calls.runChecked(context, done, () => {
        const request = decodeMessage(name, type, bytes);
        if (this.#isStopping) return "stopped";
        const mayLeaveUnnoticed = context.client?.protocol === "nats" && context.timeoutMs > TIMER_MS_MAX;
        const entryId = mayLeaveUnnoticed ? queueEntryId?.(request) : undefined;
        const id = entryId && JSON.stringify([name, context.caller?.user, entryId]);
        const earlier = id === undefined ? undefined : this.#replaceable.get(id);
        if (earlier === undefined && this.#count >= this.callsMax) return "too-many-requests";
        const running = {
          call: new AbortController(),
          callers: [...(earlier?.callers.splice(0) ?? []), done],
        };
        earlier?.call.abort(REPLACED_BY_RETRY);
        if (running.callers.length > CALLERS_PER_ENTRY_MAX)
          fail(running.callers.shift()!, "deadline-exceeded");
        return this.#begin((caller) => run(request, caller), context, running, id);
      });
  }

  /** Retries `attempt` until the cluster responds, although no caller waits for it. */
  readonly cleanUpInBackground = (attempt: () => Promise<unknown>): void => {
    this.#cleanups += 1;
    const onFinished = (): void => void (this.#cleanups -= 1);
    // A refusal ends it too: the caller may have lost the permission to delete the key.
    this.store.retryWhileTemporary(attempt, this.#closed.signal).then(onFinished, onFinished);
  };

  /** Ends all calls and refuses new ones. Their keys are still deleted. */
  stop(): void {
    this.#isStopping = true;
    for (const call of [...this.#running]) call.abort(RecipeError.of("stopped"));
  }

  /** Stops deleting keys as well. */
  close(): void {
    this.stop();
    this.#closed.abort(RecipeError.of("stopped"));
  }

  get #count(): number {
    return this.#running.size + this.#cleanups;
  }

  #begin(
    run: (caller: Caller) => Promise<Uint8Array>,
    context: CallContext,
    running: RunningCall,
    id: string | undefined,
  ): Abandonable {
    const { call, callers } = running;
    if (id !== undefined) this.#replaceable.set(id, running);
    this.#running.add(call);
    const { timeoutMs } = context;
    const deadline =
      timeoutMs > TIMER_MS_MAX
        ? undefined
        : this.clock.setTimer(timeoutMs, () => call.abort(RecipeError.of("deadline-exceeded")));
    const settle = (outcome: () => CallOutcome): void => {
      this.#running.delete(call);
      if (id !== undefined && this.#replaceable.get(id) === running) this.#replaceable.delete(id);
      deadline?.cancel();
      for (const done of callers.splice(0)) done(outcome());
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
 * @throws The error itself if it is a bug.
 */
export function toRequestFailure(error: unknown): RequestFailure {
  if (error instanceof RecipeError) return error.failure;
  if (error instanceof DecodeError) return definiteFailure("internal", error.message);
  throw error;
}

import type { Clock } from "@quorate/base";
import { DecodeError, decodeMessage } from "@quorate/protocol";
import type { ApiCalls } from "../api-calls";
import {
  type AnswerCallback,
  type Abandonable,
  type ApiMethod,
  type CallContext,
  fail,
} from "../../call/api-method";
import type { CallOutcome } from "../../call/routed-call";
import { definite, type RequestFailure } from "../../call/request-failure";
import { RecipeError, REPEATED, type Caller, type RecipeStore } from "./recipe-store";

/** The longest delay of a timer, 24 days. A longer deadline counts as none. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** The most callers that wait for one place. Each keeps the memory of its request. */
const REPEATS_MAX = 16;

/** A running call, and those who get its response, oldest first. */
interface Wait {
  readonly call: AbortController;
  readonly callers: AnswerCallback[];
}

interface MessageType<Request> {
  decode(bytes: Uint8Array): Request;
}

/**
 * Runs the calls of locks and elections. It limits their number, and aborts a call when its caller leaves, its deadline passes
 * or the gateway stops. A call whose key is still to be deleted counts until that is done.
 *
 * NATS doesn't tell when a caller without a deadline gives up and asks again. So a repeat replaces the earlier call, and answers both.
 */
export class RecipeCalls {
  readonly #running = new Set<AbortController>();
  /** The calls that a repeat would replace, by method, user and place. */
  readonly #repeatable = new Map<string, Wait>();
  #cleanups = 0;
  #isStopping = false;
  readonly #closed = new AbortController();

  constructor(
    /** Calls that may run at once. Most of them wait for another contender. One more fails with "too many requests". */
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
   * Makes an API method.
   *
   * @param run Must stop when the caller's signal is aborted.
   * @param placeOf Returns the same text for a request and its repeats.
   */
  method<Request>(
    name: string,
    type: MessageType<Request>,
    run: (request: Request, caller: Caller) => Promise<Uint8Array>,
    placeOf?: (request: Request) => string | undefined,
  ): ApiMethod {
    return (bytes, context, done) =>
      this.calls.checked(context, done, () => {
        const request = decodeMessage(name, type, bytes);
        if (this.#isStopping) return "stopped";
        const mayBeGone = context.client?.protocol === "nats" && context.timeoutMs > TIMER_MS_MAX;
        const place = mayBeGone ? placeOf?.(request) : undefined;
        const id = place && JSON.stringify([name, context.caller?.user, place]);
        const earlier = id === undefined ? undefined : this.#repeatable.get(id);
        if (earlier === undefined && this.#count >= this.callsMax) return "too-many-requests";
        const wait = { call: new AbortController(), callers: [...(earlier?.callers.splice(0) ?? []), done] };
        earlier?.call.abort(REPEATED);
        if (wait.callers.length > REPEATS_MAX) fail(wait.callers.shift()!, "deadline-exceeded");
        return this.#begin((caller) => run(request, caller), context, wait, id);
      });
  }

  /** Repeats `attempt` until the cluster answers, although no caller waits for it. */
  readonly cleanUpInBackground = (attempt: () => Promise<unknown>): void => {
    this.#cleanups += 1;
    const over = (): void => void (this.#cleanups -= 1);
    // A refusal ends it too: the caller may have lost the permission to delete the key.
    this.store.retryWhileTemporary(attempt, this.#closed.signal).then(over, over);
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
    wait: Wait,
    id: string | undefined,
  ): Abandonable {
    const { call, callers } = wait;
    if (id !== undefined) this.#repeatable.set(id, wait);
    this.#running.add(call);
    const { timeoutMs } = context;
    const deadline =
      timeoutMs > TIMER_MS_MAX
        ? undefined
        : this.clock.setTimer(timeoutMs, () => call.abort(RecipeError.of("deadline-exceeded")));
    const settle = (outcome: () => CallOutcome): void => {
      this.#running.delete(call);
      if (id !== undefined && this.#repeatable.get(id) === wait) this.#repeatable.delete(id);
      deadline?.cancel();
      for (const done of callers.splice(0)) done(outcome());
    };
    run({ context, signal: call.signal }).then(
      (bytes) => settle(() => ({ kind: "ok", bytes })),
      (error: unknown) => settle(() => ({ kind: "failed", failure: failureOf(error) })),
    );
    return {
      abandon: () => {
        callers.pop();
        call.abort(RecipeError.of("stopped"));
      },
    };
  }
}

/** Returns the failure to report. @throws The error itself if it is a bug. */
export function failureOf(error: unknown): RequestFailure {
  if (error instanceof RecipeError) return error.failure;
  if (error instanceof DecodeError) return definite("internal", error.message);
  throw error;
}

import type { Clock } from "@quorate/base";
import { DecodeError, decodeMessage } from "@quorate/wire";
import type { ApiCalls } from "../api-calls";
import type { AnswerCallback, Abandonable, ApiMethod, CallContext } from "../../call/api-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import { RecipeError, type Caller, type RecipeStore } from "./recipe-store";

/** The longest delay of a timer, 24 days. A longer deadline counts as none. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

interface MessageType<Request> {
  decode(bytes: Uint8Array): Request;
}

/**
 * Runs the calls of locks and elections. It limits their number, and aborts a call when its caller leaves, its deadline passes
 * or the gateway stops. A call whose key is still to be deleted counts until that is done.
 */
export class RecipeCalls {
  readonly #running = new Set<AbortController>();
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

  /** Makes an API method. @param run Must stop when the caller's signal is aborted. */
  method<Request>(
    name: string,
    type: MessageType<Request>,
    run: (request: Request, caller: Caller) => Promise<Uint8Array>,
  ): ApiMethod {
    return (bytes, context, done) =>
      this.calls.checked(context, done, () => {
        const request = decodeMessage(name, type, bytes);
        if (this.#isStopping) return "stopped";
        if (this.#count >= this.callsMax) return "too-many-requests";
        return this.#begin((caller) => run(request, caller), context, done);
      });
  }

  /** Repeats `attempt` until the cluster answers, although no caller waits for it. */
  readonly afterwards = (attempt: () => Promise<unknown>): void => {
    this.#cleanups += 1;
    const over = (): void => void (this.#cleanups -= 1);
    // A refusal ends it too: the caller may have lost the permission to delete the key.
    this.store.patiently(attempt, this.#closed.signal).then(over, over);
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
    done: AnswerCallback,
  ): Abandonable {
    const call = new AbortController();
    this.#running.add(call);
    const { timeoutMs } = context;
    const deadline =
      timeoutMs > TIMER_MS_MAX
        ? undefined
        : this.clock.setTimer(timeoutMs, () => call.abort(RecipeError.of("deadline-exceeded")));
    const settle = (answer: () => void): void => {
      this.#running.delete(call);
      deadline?.cancel();
      if (!isAbandoned) answer();
    };
    let isAbandoned = false;
    run({ context, signal: call.signal }).then(
      (bytes) => settle(() => done({ kind: "ok", bytes })),
      (error: unknown) => settle(() => done({ kind: "failed", failure: failureOf(error) })),
    );
    return {
      abandon: () => {
        isAbandoned = true;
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

import type { Clock, Timer } from "@quorate/base";
import {
  contenderKeys,
  FIRST_CONTENDER,
  leaderEvents,
  type LeaderEventSource,
} from "@quorate/client/internal";
import { DecodeError, decodeMessage, v3electionpb } from "@quorate/protocol";
import type { CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { StreamCall, StreamSink } from "../../call/stream-method";
import type { WatchApi } from "../watch/watch-api";
import { LeaderWatch, type ObservedEvent } from "./leader-watch";
import { toRequestFailure, TIMER_MS_MAX } from "./recipe-calls";
import type { RecipeStore } from "./recipe-store";
import { wireHeader, wireKeyValue } from "./wire-messages";

/**
 * Serves one `Observe` call of etcd's Election service. It sends the elected leader's key and value, and
 * again whenever the value or the leader changes.
 */
export class LeaderObservation implements StreamCall {
  readonly #abortController = new AbortController();
  readonly #deadlineTimer: Timer | undefined;
  #leaderWatch: LeaderWatch | undefined;
  #resumeSending: () => void = () => undefined;

  constructor(
    private readonly context: CallContext,
    private readonly store: RecipeStore,
    private readonly watch: WatchApi,
    clock: Clock,
    private readonly sink: StreamSink,
  ) {
    if (context.timeoutMs > TIMER_MS_MAX) return;
    this.#deadlineTimer = clock.setTimer(context.timeoutMs, () =>
      this.#end(definiteFailure("deadline-exceeded")),
    );
  }

  /**
   * Starts observing the election that the stream's first request names. Later requests are ignored, as in
   * etcd.
   */
  receive(request: Uint8Array): void {
    if (this.#leaderWatch !== undefined) return;
    try {
      const { name } = decodeMessage("LeaderRequest", v3electionpb.LeaderRequest, request);
      this.#startObserving(name);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#end(definiteFailure("malformed", error.message));
    }
  }

  /**
   * If the requests end before any has arrived, as with an empty HTTP body, observes the election with the
   * empty name.
   */
  endOfRequests(): void {
    if (this.#leaderWatch === undefined) this.#startObserving(new Uint8Array(0));
  }

  drained(): void {
    this.#resumeSending();
  }

  cancel(): void {
    this.#abortController.abort();
    this.#deadlineTimer?.cancel();
    this.#leaderWatch?.end();
    this.#resumeSending();
  }

  #startObserving(name: Uint8Array): void {
    this.#leaderWatch = new LeaderWatch(this.watch, this.context, (failure) => this.#end(failure));
    if (this.#isEnded) return;
    this.#observe(name, this.#leaderWatch).catch((error: unknown) => {
      if (!this.#isEnded) this.#end(toRequestFailure(error));
    });
  }

  async #observe(name: Uint8Array, watch: LeaderWatch): Promise<void> {
    const contenderRange = contenderKeys(name);
    let caller = { context: this.context, signal: this.#abortController.signal };
    const source: LeaderEventSource<ObservedEvent> = {
      first: async () => {
        const read = (): ReturnType<RecipeStore["range"]> =>
          this.store.range(contenderRange, FIRST_CONTENDER, caller);
        const { header, revision, keyValues } = await this.store.retryWhileTemporary(read, caller.signal);
        caller = { ...caller, context: withoutAuthRevision(this.context) };
        const [keyValue] = keyValues;
        return { revision, leader: keyValue === undefined ? undefined : { type: "put", keyValue, header } };
      },
      watch: (range, fromRevision) => watch.events(range, fromRevision),
    };
    for await (const { header, keyValue } of leaderEvents(contenderRange, source)) {
      if (this.#isEnded) return;
      const response = { header: wireHeader(header), kv: wireKeyValue(keyValue) };
      if (this.sink.send(v3electionpb.LeaderResponse.encode(response).finish())) continue;
      await new Promise<void>((resolve) => (this.#resumeSending = resolve));
    }
  }

  get #isEnded(): boolean {
    return this.#abortController.signal.aborted;
  }

  #end(failure: RequestFailure): void {
    if (this.#isEnded) return;
    this.cancel();
    this.sink.end(failure);
  }
}

/**
 * Returns a context whose caller is not tied to an auth revision. Any change of users invalidates a JSON Web
 * Token, but must not end an `Observe` stream that was opened with that token.
 */
function withoutAuthRevision(context: CallContext): CallContext {
  const { caller } = context;
  return caller === undefined ? context : { ...context, caller: { ...caller, revision: undefined } };
}

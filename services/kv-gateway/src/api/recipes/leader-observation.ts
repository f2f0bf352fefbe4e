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
 * The `Observe` method of etcd's Election service: sends the leader's key, each of its values and each new
 * leader.
 */
export class LeaderObservation implements StreamCall {
  readonly #abort = new AbortController();
  readonly #deadline: Timer | undefined;
  #watch: LeaderWatch | undefined;
  #onDrained: () => void = () => undefined;

  constructor(
    private readonly context: CallContext,
    private readonly store: RecipeStore,
    private readonly watch: WatchApi,
    clock: Clock,
    private readonly sink: StreamSink,
  ) {
    if (context.timeoutMs > TIMER_MS_MAX) return;
    this.#deadline = clock.setTimer(context.timeoutMs, () => this.#end(definiteFailure("deadline-exceeded")));
  }

  /** Only the first request counts, as in etcd. */
  receive(request: Uint8Array): void {
    if (this.#watch !== undefined) return;
    try {
      const { name } = decodeMessage("LeaderRequest", v3electionpb.LeaderRequest, request);
      this.#begin(name);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#end(definiteFailure("malformed", error.message));
    }
  }

  /** An empty HTTP body is a request without a name. */
  endOfRequests(): void {
    if (this.#watch === undefined) this.#begin(new Uint8Array(0));
  }

  drained(): void {
    this.#onDrained();
  }

  cancel(): void {
    this.#abort.abort();
    this.#deadline?.cancel();
    this.#watch?.end();
    this.#onDrained();
  }

  #begin(name: Uint8Array): void {
    this.#watch = new LeaderWatch(this.watch, this.context, (failure) => this.#end(failure));
    if (this.#isEnded) return;
    this.#observe(name, this.#watch).catch((error: unknown) => {
      if (!this.#isEnded) this.#end(toRequestFailure(error));
    });
  }

  async #observe(name: Uint8Array, watch: LeaderWatch): Promise<void> {
    const contenders = contenderKeys(name);
    let caller = { context: this.context, signal: this.#abort.signal };
    const source: LeaderEventSource<ObservedEvent> = {
      first: async () => {
        const read = (): ReturnType<RecipeStore["range"]> =>
          this.store.range(contenders, FIRST_CONTENDER, caller);
        const { header, revision, keyValues } = await this.store.retryWhileTemporary(read, caller.signal);
        caller = { ...caller, context: withoutAuthRevision(this.context) };
        const [keyValue] = keyValues;
        return { revision, leader: keyValue === undefined ? undefined : { type: "put", keyValue, header } };
      },
      watch: (range, fromRevision) => watch.events(range, fromRevision),
    };
    for await (const { header, keyValue } of leaderEvents(contenders, source)) {
      if (this.#isEnded) return;
      const response = { header: wireHeader(header), kv: wireKeyValue(keyValue) };
      if (this.sink.send(v3electionpb.LeaderResponse.encode(response).finish())) continue;
      await new Promise<void>((resolve) => (this.#onDrained = resolve));
    }
  }

  get #isEnded(): boolean {
    return this.#abort.signal.aborted;
  }

  #end(failure: RequestFailure): void {
    if (this.#isEnded) return;
    this.cancel();
    this.sink.end(failure);
  }
}

/**
 * Returns a context that doesn't depend on the auth revision. A change of other users invalidates a JSON Web
 * Token, but must not end an observer that began with it.
 */
function withoutAuthRevision(context: CallContext): CallContext {
  const { caller } = context;
  return caller === undefined ? context : { ...context, caller: { ...caller, revision: undefined } };
}

import type { Subscription } from "@quorate/transport";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { Abandonable, ApiMethod, CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { StreamCall, StreamMethod, StreamSink } from "../../call/stream-method";

export interface KeepAliveStreamsDependencies {
  readonly keepAlive: ApiMethod;
  readonly tracker: LeaderTracker;
}

/**
 * The limit for a stream's requests in flight. Above it the stream reads no more requests, which slows the
 * client down.
 */
const OUTSTANDING_MAX = 1000;

/** `Lease.LeaseKeepAlive`. */
export class KeepAliveStreams {
  readonly #streams = new Set<KeepAliveStream>();

  constructor(private readonly dependencies: KeepAliveStreamsDependencies) {}

  readonly open: StreamMethod = (context, sink) => {
    const stream = new KeepAliveStream(context, {
      ...this.dependencies,
      sink,
      ended: () => this.#streams.delete(stream),
    });
    this.#streams.add(stream);
    stream.start();
    return stream;
  };

  /** Ends all streams so that the process can stop. Clients reconnect to another gateway. */
  stop(): void {
    for (const stream of [...this.#streams]) stream.fail(definiteFailure("stopped"));
  }
}

interface OutstandingRenewal {
  call: Abandonable | undefined;
  /** The encoded response, or `undefined` until it arrives. */
  response: Uint8Array | undefined;
}

/** One stream of renewals for any number of leases. Responses are sent in the order of the requests. */
class KeepAliveStream implements StreamCall {
  readonly #outstanding: OutstandingRenewal[] = [];
  #leaderLoss: Subscription | undefined;
  #isPaused = false;
  /** True while the client reads the responses too slowly. */
  #isBlocked = false;
  #halfClosed = false;
  #ended = false;

  constructor(
    private readonly context: CallContext,
    private readonly dependencies: KeepAliveStreamsDependencies & {
      readonly sink: StreamSink;
      readonly ended: () => void;
    },
  ) {}

  start(): void {
    const { tracker } = this.dependencies;
    if (!this.context.requireLeader) return;
    if (tracker.isLeaderMissing) return this.fail(definiteFailure("no-leader"));
    this.#leaderLoss = tracker.onLoss(() => this.fail(definiteFailure("no-leader")));
  }

  receive(request: Uint8Array): void {
    if (this.#ended) return;
    const outstanding: OutstandingRenewal = { call: undefined, response: undefined };
    this.#outstanding.push(outstanding);
    outstanding.call = this.dependencies.keepAlive(request, this.context, (outcome) => {
      if (outcome.kind === "failed") return this.fail(outcome.failure);
      outstanding.response = new Uint8Array(outcome.bytes); // copied, since it may wait for earlier responses
      this.#flushResponses();
    });
    this.#pauseOrResume();
  }

  endOfRequests(): void {
    this.#halfClosed = true;
    this.#flushResponses();
  }

  drained(): void {
    this.#isBlocked = false;
    this.#pauseOrResume();
  }

  cancel(): void {
    this.#end();
  }

  fail(failure: RequestFailure): void {
    if (this.#ended) return;
    this.#end();
    this.dependencies.sink.end(failure);
  }

  #flushResponses(): void {
    if (this.#ended) return;
    const { sink } = this.dependencies;
    let sentCount = 0;
    for (const { response } of this.#outstanding) {
      if (response === undefined) break;
      if (!sink.send(response)) this.#isBlocked = true;
      sentCount += 1;
    }
    this.#outstanding.splice(0, sentCount);
    this.#pauseOrResume();
    if (!this.#halfClosed || this.#outstanding.length > 0) return;
    this.#end();
    sink.end();
  }

  #pauseOrResume(): void {
    const mustPause = this.#isBlocked || this.#outstanding.length >= OUTSTANDING_MAX;
    if (this.#ended || mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.dependencies.sink.pause();
    else this.dependencies.sink.resume();
  }

  #end(): void {
    this.#ended = true;
    this.#leaderLoss?.unsubscribe();
    for (const { call } of this.#outstanding) call?.abandon();
    this.#outstanding.length = 0;
    this.dependencies.ended();
  }
}

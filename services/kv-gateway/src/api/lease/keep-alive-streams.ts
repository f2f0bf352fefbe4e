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
 * The maximum number of in-flight renewals per stream. At this limit the stream stops reading requests, which
 * applies backpressure to the client.
 */
const OUTSTANDING_RENEWALS_MAX = 1000;

/** Serves etcd's streaming call `Lease.LeaseKeepAlive`, and tracks the open streams. */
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
  readonly #outstandingRenewals: OutstandingRenewal[] = [];
  #leaderLossSubscription: Subscription | undefined;
  #isPaused = false;
  /** True while the client reads the responses too slowly. */
  #isSinkFull = false;
  #hasClientEndedRequests = false;
  #hasEnded = false;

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
    this.#leaderLossSubscription = tracker.onLoss(() => this.fail(definiteFailure("no-leader")));
  }

  receive(request: Uint8Array): void {
    if (this.#hasEnded) return;
    const renewal: OutstandingRenewal = { call: undefined, response: undefined };
    this.#outstandingRenewals.push(renewal);
    renewal.call = this.dependencies.keepAlive(request, this.context, (outcome) => {
      if (outcome.kind === "failed") return this.fail(outcome.failure);
      renewal.response = new Uint8Array(outcome.bytes); // copied, since it may wait for earlier responses
      this.#flushResponses();
    });
    this.#pauseOrResume();
  }

  endOfRequests(): void {
    this.#hasClientEndedRequests = true;
    this.#flushResponses();
  }

  drained(): void {
    this.#isSinkFull = false;
    this.#pauseOrResume();
  }

  cancel(): void {
    this.#end();
  }

  fail(failure: RequestFailure): void {
    if (this.#hasEnded) return;
    this.#end();
    this.dependencies.sink.end(failure);
  }

  #flushResponses(): void {
    if (this.#hasEnded) return;
    const { sink } = this.dependencies;
    let sentCount = 0;
    for (const { response } of this.#outstandingRenewals) {
      if (response === undefined) break;
      if (!sink.send(response)) this.#isSinkFull = true;
      sentCount += 1;
    }
    this.#outstandingRenewals.splice(0, sentCount);
    this.#pauseOrResume();
    if (!this.#hasClientEndedRequests || this.#outstandingRenewals.length > 0) return;
    this.#end();
    sink.end();
  }

  #pauseOrResume(): void {
    const mustPause = this.#isSinkFull || this.#outstandingRenewals.length >= OUTSTANDING_RENEWALS_MAX;
    if (this.#hasEnded || mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.dependencies.sink.pause();
    else this.dependencies.sink.resume();
  }

  #end(): void {
    this.#hasEnded = true;
    this.#leaderLossSubscription?.unsubscribe();
    for (const { call } of this.#outstandingRenewals) call?.abandon();
    this.#outstandingRenewals.length = 0;
    this.dependencies.ended();
  }
}

import { etcdserverpb } from "@quorate/protocol";
import type { CallContext } from "../src/call/api-method";
import type { StreamCall, StreamMethod, StreamSink } from "../src/call/stream-method";

/** One stream as its method sees it. */
export interface FakeStream {
  readonly context: CallContext;
  readonly sink: StreamSink;
  /** The caller's actions: the keys of its create requests, and `end`, `drained`, `cancel`. */
  readonly events: readonly string[];
  /** Waits until there are `count` events. */
  waitForEvents(count: number): Promise<void>;
}

/** A watch method without a store, for specs about streams. */
export class FakeStreams {
  readonly #unclaimed: FakeStream[] = [];
  #wake: (() => void) | undefined;
  /** Makes each stream pause after each of its requests. */
  pausesAfterEach = false;

  readonly method: StreamMethod = (context, sink): StreamCall => {
    const events: string[] = [];
    let wake: (() => void) | undefined;
    const record = (event: string): void => {
      events.push(event);
      wake?.();
    };
    const waitForEvents = async (count: number): Promise<void> => {
      while (events.length < count) await new Promise<void>((resolve) => (wake = resolve));
    };
    this.#unclaimed.push({ context, sink, events, waitForEvents });
    this.#wake?.();
    return {
      receive: (bytes) => {
        const { createRequest } = etcdserverpb.WatchRequest.decode(bytes);
        record(Buffer.from(createRequest?.key ?? []).toString());
        if (this.pausesAfterEach) sink.pause();
      },
      endOfRequests: () => record("end"),
      drained: () => record("drained"),
      cancel: () => record("cancel"),
    };
  };

  /** Waits for the next stream of a client. */
  async next(): Promise<FakeStream> {
    for (;;) {
      const stream = this.#unclaimed.shift();
      if (stream !== undefined) return stream;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

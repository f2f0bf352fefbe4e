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
  heard(count: number): Promise<void>;
}

/** A watch method without a store, for specs about streams. */
export class FakeStreams {
  readonly #unseen: FakeStream[] = [];
  #wake: (() => void) | undefined;
  /** Makes each stream pause after each of its requests. */
  pausesAfterEach = false;

  readonly method: StreamMethod = (context, sink): StreamCall => {
    const events: string[] = [];
    let wake: (() => void) | undefined;
    const note = (event: string): void => {
      events.push(event);
      wake?.();
    };
    const heard = async (count: number): Promise<void> => {
      while (events.length < count) await new Promise<void>((resolve) => (wake = resolve));
    };
    this.#unseen.push({ context, sink, events, heard });
    this.#wake?.();
    return {
      receive: (bytes) => {
        const { createRequest } = etcdserverpb.WatchRequest.decode(bytes);
        note(Buffer.from(createRequest?.key ?? []).toString());
        if (this.pausesAfterEach) sink.pause();
      },
      endOfRequests: () => note("end"),
      drained: () => note("drained"),
      cancel: () => note("cancel"),
    };
  };

  /** Waits for the next stream of a client. */
  async next(): Promise<FakeStream> {
    for (;;) {
      const stream = this.#unseen.shift();
      if (stream !== undefined) return stream;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

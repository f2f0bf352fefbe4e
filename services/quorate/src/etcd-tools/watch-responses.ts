// The client library delivers the events of a watch one by one. etcdctl's commands need the server's
// responses instead, with their headers and boundaries.
import type { KeyRange } from "@quorate/client";
import type { RequestLogin } from "@quorate/client/internal";
import { warnOfInterruption } from "../client/watch-command";
import type { EndpointTransport } from "../endpoints/endpoint-transport";
import type { EndpointWatch, Revision, WatchResponse } from "../endpoints/endpoint-watch";
import { CommandError, ToolExit } from "../terminal/command-error";

export interface WatchedKeys {
  readonly range: KeyRange;
  readonly fromRevision: number;
  readonly prevKv?: boolean;
  readonly progressNotify?: boolean;
}

/**
 * Passes the responses of a watch stream to `handle`, one after the other. The stream is paused while
 * `handle` is slow.
 */
export class WatchResponses implements Disposable {
  /** Rejects if the server refuses a watcher, or if `handle` fails. */
  readonly failure: Promise<never>;
  readonly #stream: EndpointWatch;
  #queue: Promise<void> = Promise.resolve();
  #fail: (error: unknown) => void = () => undefined;

  constructor(
    transport: EndpointTransport,
    login: RequestLogin | undefined,
    handle: (response: WatchResponse) => Promise<void>,
  ) {
    this.failure = new Promise((_resolve, reject) => (this.#fail = reject));
    this.#stream = transport.openWatch(
      {
        onResponse: (response, delivery) =>
          this.#enqueue(() => handle(response).then(() => this.#stream.consumed(delivery))),
        failed: (cause) =>
          this.#enqueue(() =>
            Promise.reject(new CommandError(cause.message, ToolExit.INTERRUPTED, { cause })),
          ),
        interrupted: warnOfInterruption,
        needsLeader: true,
      },
      login,
    );
  }

  /**
   * Adds a watcher, and returns the watch id that its responses have.
   *
   * @returns The id that the responses for these keys have.
   */
  add({ range: { start, end }, fromRevision, prevKv = false, progressNotify = false }: WatchedKeys): number {
    const spec = {
      range: { key: start, rangeEnd: end },
      noPut: false,
      noDelete: false,
      prevKv,
      progressNotify,
    };
    return this.#stream.create(spec, fromRevision as Revision);
  }

  progress(): void {
    this.#stream.progress();
  }

  [Symbol.dispose](): void {
    this.#stream.close();
  }

  #enqueue(step: () => Promise<void>): void {
    this.#queue = this.#queue.then(step);
    this.#queue.catch(this.#fail);
  }
}

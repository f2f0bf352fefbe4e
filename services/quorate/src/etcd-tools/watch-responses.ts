// The client library delivers the events of a watch one by one. etcdctl's commands instead need whole
// WatchResponse messages, with their headers and their grouping of events.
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
 * Passes the responses of a watch stream to `handle`, one after the other. The stream is paused if `handle`
 * falls behind.
 */
export class WatchResponses implements Disposable {
  /** Rejects if the server refuses a watcher, or if `handle` fails. */
  readonly failure: Promise<never>;
  readonly #stream: EndpointWatch;
  /** Resolves when all responses received so far have been handled. */
  #handlerChain: Promise<void> = Promise.resolve();
  #rejectFailure: (error: unknown) => void = () => undefined;

  constructor(
    transport: EndpointTransport,
    login: RequestLogin | undefined,
    handle: (response: WatchResponse) => Promise<void>,
  ) {
    this.failure = new Promise((_resolve, reject) => (this.#rejectFailure = reject));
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

  /** Adds a watcher, and returns the watch id that identifies its responses. */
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

  /** Asks the server for a progress notification. */
  progress(): void {
    this.#stream.progress();
  }

  [Symbol.dispose](): void {
    this.#stream.close();
  }

  #enqueue(step: () => Promise<void>): void {
    this.#handlerChain = this.#handlerChain.then(step);
    this.#handlerChain.catch(this.#rejectFailure);
  }
}

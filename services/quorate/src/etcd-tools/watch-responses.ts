// The client library gives the events of a watch one by one. etcdctl's commands need the server's responses, with their headers and ends.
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

/** Hands the responses of a watch stream to `take`, one after the other. The server waits while `take` is slow. */
export class WatchResponses implements Disposable {
  /** Rejects if the server refuses a watcher, or if `take` fails. */
  readonly failure: Promise<never>;
  readonly #stream: EndpointWatch;
  #work: Promise<void> = Promise.resolve();
  #fail: (error: unknown) => void = () => undefined;

  constructor(
    transport: EndpointTransport,
    login: RequestLogin | undefined,
    take: (response: WatchResponse) => Promise<void>,
  ) {
    this.failure = new Promise((_resolve, reject) => (this.#fail = reject));
    this.#stream = transport.openWatch(
      {
        responded: (response, delivery) =>
          this.#enqueue(() => take(response).then(() => this.#stream.consumed(delivery))),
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

  /** @returns The id that the responses for these keys have. */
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
    this.#work = this.#work.then(step);
    this.#work.catch(this.#fail);
  }
}

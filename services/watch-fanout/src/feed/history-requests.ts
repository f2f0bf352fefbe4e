import { type Transport, type RequestOptions, retainPayload } from "@quorate/transport";
import type { Timer, Clock } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import {
  type Subjects,
  type HistoryRequest,
  type HistoryResponse,
  encodeHistoryRequest,
  decodeHistoryResponse,
} from "@quorate/wire";
import type { MemberId } from "./node-directory";

/** The pause after a failed read, or one without events because the node lags. */
const RETRY_MS = 100;

/** Reads the history of nodes, one request at a time, with pauses. */
export class HistoryRequests {
  #reading: { readonly member: MemberId } | undefined;
  #pause: Timer | undefined;
  #closed = false;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    /** Called at the end of a pause. */
    private readonly resume: () => void,
  ) {}

  get isReady(): boolean {
    return this.#reading === undefined && this.#pause === undefined && !this.#closed;
  }

  /**
   * Sends a request.
   *
   * @param done Gets `undefined` if no readable response came. It isn't called after {@link close}.
   */
  send(
    member: MemberId,
    request: HistoryRequest,
    options: RequestOptions,
    done: (response: HistoryResponse | undefined) => void,
  ): void {
    const reading = { member };
    this.#reading = reading;
    const subject = this.subjects.node(member, "history");
    this.transport.request(subject, encodeHistoryRequest(request), options, (result) => {
      if (this.#closed || this.#reading !== reading) return;
      this.#reading = undefined;
      done(result.kind === "answer" ? tryDecode(decodeHistoryResponse, retainPayload(result)) : undefined);
    });
  }

  /** Stops waiting for any other node than this one. */
  cancelUnlessAt(member: MemberId | undefined): void {
    if (this.#reading?.member !== member) this.#reading = undefined;
  }

  pause(): void {
    this.#pause = this.clock.setTimer(RETRY_MS, () => {
      this.#pause = undefined;
      this.resume();
    });
  }

  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
  }
}

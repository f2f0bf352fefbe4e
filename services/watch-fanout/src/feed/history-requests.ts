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

/** The delay after a history read that failed, or that returned no events because the node is lagging. */
const RETRY_DELAY_MS = 100;

/** Sends history requests to raft-nodes, one at a time, and lets the caller insert a delay before a retry. */
export class HistoryRequests {
  #inFlightRead: { readonly member: MemberId } | undefined;
  #pauseTimer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    /** Called at the end of a pause. */
    private readonly resume: () => void,
  ) {}

  /** Whether a request may be sent now: none is in flight, and no pause is running. */
  get isReady(): boolean {
    return this.#inFlightRead === undefined && this.#pauseTimer === undefined && !this.#isClosed;
  }

  /**
   * Sends a history request to a member.
   *
   * @param onResponse Called with the response, or with `undefined` if no valid response arrived. It isn't
   *   called after {@link close}.
   */
  send(
    member: MemberId,
    request: HistoryRequest,
    options: RequestOptions,
    onResponse: (response: HistoryResponse | undefined) => void,
  ): void {
    const inFlightRead = { member };
    this.#inFlightRead = inFlightRead;
    const subject = this.subjects.node(member, "history");
    this.transport.request(subject, encodeHistoryRequest(request), options, (result) => {
      if (this.#isClosed || this.#inFlightRead !== inFlightRead) return;
      this.#inFlightRead = undefined;
      onResponse(
        result.kind === "answer" ? tryDecode(decodeHistoryResponse, retainPayload(result)) : undefined,
      );
    });
  }

  /** Abandons the read in progress, unless it was sent to `member`. */
  cancelUnlessSentTo(member: MemberId | undefined): void {
    if (this.#inFlightRead?.member !== member) this.#inFlightRead = undefined;
  }

  pause(): void {
    this.#pauseTimer = this.clock.setTimer(RETRY_DELAY_MS, () => {
      this.#pauseTimer = undefined;
      this.resume();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#pauseTimer?.cancel();
  }
}

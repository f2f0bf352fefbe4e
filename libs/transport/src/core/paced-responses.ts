/**
 * Sends large responses only as fast as they leave this process.
 *
 * NATS has no flow control. A response that is published at once is buffered in the client library, in the
 * broker and at a member's NATS proxy, as a copy in each. The sender can't tell when these copies are freed,
 * and would go on to build the next response. So a response is sent one flow-control window at a time. The
 * next window waits until the broker has read the previous window, and until the receiver has too, if the
 * link can observe that.
 *
 * Receivers could fetch the parts instead, as they do above `MESSAGE_BYTES_MAX`. But a receiver that abandons
 * its request never says so, and its response would then occupy memory until a timeout.
 */
import { Deque, type Clock, type Instant, type Timer } from "@quorate/base";
import type { BrokerLink } from "../broker-link";
import { inboxOf } from "../subject";

/**
 * The size of the flow-control window: how many bytes are sent without waiting, and how many a receiver may
 * leave unread.
 */
export const WINDOW_BYTES = 1024 * 1024;
/**
 * How long a response may wait for a slow receiver. After that the response is paced only by the broker,
 * because other responses may need its memory.
 */
export const RECEIVER_WAIT_MS_MAX = 2000;
const POLL_INTERVAL_MS = 2;

/** Each step sends one message of a response, and yields its size. */
export type SendSteps = Iterator<number, void>;

interface PacedResponse {
  readonly subject: string;
  readonly steps: SendSteps;
  readonly waitsForReceiverUntil: Instant;
  readonly sent: () => void;
}

/**
 * The responses that are queued for one receiver. They are sent one after another, because the receiver has
 * limited memory for incomplete messages.
 */
interface ReceiverQueue {
  readonly inbox: string;
  readonly responses: Deque<PacedResponse>;
  pollTimer: Timer | undefined;
}

export class PacedResponses {
  readonly #receivers = new Map<string, ReceiverQueue>();

  constructor(
    private readonly link: Pick<BrokerLink, "flush" | "unreadBytes">,
    private readonly clock: Clock,
  ) {}

  /** @param onSent Called once, when `steps` has ended. */
  add(subject: string, steps: SendSteps, onSent: () => void): void {
    const inbox = inboxOf(subject);
    const receiver = this.#receivers.get(inbox) ?? { inbox, responses: new Deque(), pollTimer: undefined };
    receiver.responses.push({
      subject,
      steps,
      sent: onSent,
      waitsForReceiverUntil: this.clock.now() + RECEIVER_WAIT_MS_MAX,
    });
    if (this.#receivers.has(inbox)) return;
    this.#receivers.set(inbox, receiver);
    this.#sendWindow(receiver);
  }

  /** Sends all queued responses immediately, without flow control. */
  finish(): void {
    for (const { responses } of this.#receivers.values())
      for (let response = responses.shift(); response !== undefined; response = responses.shift()) {
        while (response.steps.next().done !== true);
        response.sent();
      }
    this.abandon();
  }

  /** Drops all queued responses, without calling their callbacks. */
  abandon(): void {
    for (const { pollTimer } of this.#receivers.values()) pollTimer?.cancel();
    this.#receivers.clear();
  }

  #sendWindow(receiver: ReceiverQueue): void {
    const { inbox, responses } = receiver;
    if (this.#receivers.get(inbox) !== receiver) return;
    const sendNextWindow = (): void => this.#sendWindow(receiver);
    for (let bytes = 0; bytes < WINDOW_BYTES;) {
      const response = responses.peek();
      if (response === undefined) {
        // Keep the receiver's queue until the flush, so that a later response also waits for this window.
        if (bytes > 0) break;
        return void this.#receivers.delete(inbox);
      }
      if (bytes === 0 && this.#waitsForReceiver(response))
        return void (receiver.pollTimer = this.clock.setTimer(POLL_INTERVAL_MS, sendNextWindow));
      const step = response.steps.next();
      if (step.done === true) responses.shift()!.sent();
      else bytes += step.value;
    }
    // Continue even if the flush fails. Without a connection the next send fails too, which ends that
    // response.
    this.link.flush().then(sendNextWindow, sendNextWindow);
  }

  #waitsForReceiver({ subject, waitsForReceiverUntil }: PacedResponse): boolean {
    return this.clock.now() < waitsForReceiverUntil && (this.link.unreadBytes?.(subject) ?? 0) > WINDOW_BYTES;
  }
}

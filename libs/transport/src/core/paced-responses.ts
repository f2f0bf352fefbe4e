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
const RECEIVER_POLL_INTERVAL_MS = 2;

/**
 * An iterator that sends a response piece by piece. Each `next()` sends one NATS message, and yields its size
 * in bytes.
 */
export type SendSteps = Iterator<number, void>;

interface PacedResponse {
  readonly subject: string;
  readonly steps: SendSteps;
  /** After this time, the response no longer waits for a slow receiver. */
  readonly waitsForReceiverUntil: Instant;
  /** Called when the last message of the response has been sent. */
  readonly sent: () => void;
}

/**
 * The responses that are queued for one receiver. They are sent one after another, because the receiver has
 * limited memory for incomplete messages.
 */
interface ReceiverQueue {
  readonly inbox: string;
  readonly responses: Deque<PacedResponse>;
  /** Runs while the receiver has too many unread bytes, to check again shortly. */
  pollTimer: Timer | undefined;
}

export class PacedResponses {
  readonly #queuesByInbox = new Map<string, ReceiverQueue>();

  constructor(
    private readonly link: Pick<BrokerLink, "flush" | "unreadBytes">,
    private readonly clock: Clock,
  ) {}

  /** @param onSent Called once, when `steps` has ended. */
  add(subject: string, steps: SendSteps, onSent: () => void): void {
    const inbox = inboxOf(subject);
    const queue = this.#queuesByInbox.get(inbox) ?? { inbox, responses: new Deque(), pollTimer: undefined };
    queue.responses.push({
      subject,
      steps,
      sent: onSent,
      waitsForReceiverUntil: this.clock.now() + RECEIVER_WAIT_MS_MAX,
    });
    if (this.#queuesByInbox.has(inbox)) return;
    this.#queuesByInbox.set(inbox, queue);
    this.#sendWindow(queue);
  }

  /** Sends all queued responses immediately, without flow control. */
  finish(): void {
    for (const { responses } of this.#queuesByInbox.values())
      for (let response = responses.shift(); response !== undefined; response = responses.shift()) {
        while (response.steps.next().done !== true);
        response.sent();
      }
    this.abandon();
  }

  /** Drops all queued responses, without calling their callbacks. */
  abandon(): void {
    for (const { pollTimer } of this.#queuesByInbox.values()) pollTimer?.cancel();
    this.#queuesByInbox.clear();
  }

  #sendWindow(queue: ReceiverQueue): void {
    const { inbox, responses } = queue;
    if (this.#queuesByInbox.get(inbox) !== queue) return;
    const sendNextWindow = (): void => this.#sendWindow(queue);
    for (let sentBytes = 0; sentBytes < WINDOW_BYTES;) {
      const response = responses.peek();
      if (response === undefined) {
        // Keep the receiver's queue until the flush, so that a later response also waits for this window.
        if (sentBytes > 0) break;
        return void this.#queuesByInbox.delete(inbox);
      }
      if (sentBytes === 0 && this.#waitsForReceiver(response))
        return void (queue.pollTimer = this.clock.setTimer(RECEIVER_POLL_INTERVAL_MS, sendNextWindow));
      const step = response.steps.next();
      if (step.done === true) responses.shift()!.sent();
      else sentBytes += step.value;
    }
    // Continue even if the flush fails. Without a connection the next send fails too, which ends that
    // response.
    this.link.flush().then(sendNextWindow, sendNextWindow);
  }

  #waitsForReceiver({ subject, waitsForReceiverUntil }: PacedResponse): boolean {
    return this.clock.now() < waitsForReceiverUntil && (this.link.unreadBytes?.(subject) ?? 0) > WINDOW_BYTES;
  }
}

/**
 * Sends large responses only as fast as they leave this process.
 *
 * NATS has no flow control. A response that is published at once waits in the client library, in the broker
 * and at a member's NATS proxy, as a copy in each. Its sender can't tell when these are gone, and would go on
 * to make the next response. So a response is sent here a window at a time. The next window waits until the
 * broker has read the last one, and until the receiver has too, if the link can see that.
 *
 * Receivers could fetch the parts instead, as they do above `MESSAGE_BYTES_MAX`. But a receiver that has
 * given up its request never says so, and its response would keep others from their memory until a timeout.
 */
import { Deque, type Clock, type Instant, type Timer } from "@quorate/base";
import type { BrokerLink } from "../broker-link";
import { inboxOf } from "../subject";

/** The bytes that are sent without a wait, and that a receiver may leave unread. */
export const WINDOW_BYTES = 1024 * 1024;
/**
 * How long a response may wait for a slow receiver. After that it waits only for the broker, because other
 * responses may need the memory.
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
 * The responses that are queued for one receiver. It has limited memory for incomplete messages, so it gets
 * them one after another.
 */
interface Receiver {
  readonly inbox: string;
  readonly responses: Deque<PacedResponse>;
  pollTimer: Timer | undefined;
}

export class PacedResponses {
  readonly #receivers = new Map<string, Receiver>();

  constructor(
    private readonly link: Pick<BrokerLink, "flush" | "unreadBytes">,
    private readonly clock: Clock,
  ) {}

  /** @param sent Called once, when `steps` has ended. */
  add(subject: string, steps: SendSteps, sent: () => void): void {
    const inbox = inboxOf(subject);
    const receiver = this.#receivers.get(inbox) ?? { inbox, responses: new Deque(), pollTimer: undefined };
    receiver.responses.push({
      subject,
      steps,
      sent,
      waitsForReceiverUntil: this.clock.now() + RECEIVER_WAIT_MS_MAX,
    });
    if (this.#receivers.has(inbox)) return;
    this.#receivers.set(inbox, receiver);
    this.#sendWindow(receiver);
  }

  /** Sends all that is left at once. */
  finish(): void {
    for (const { responses } of this.#receivers.values())
      for (let response = responses.shift(); response !== undefined; response = responses.shift()) {
        while (response.steps.next().done !== true);
        response.sent();
      }
    this.abandon();
  }

  /** Drops all that is left, without callbacks. */
  abandon(): void {
    for (const { pollTimer } of this.#receivers.values()) pollTimer?.cancel();
    this.#receivers.clear();
  }

  #sendWindow(receiver: Receiver): void {
    const { inbox, responses } = receiver;
    if (this.#receivers.get(inbox) !== receiver) return;
    const next = (): void => this.#sendWindow(receiver);
    for (let bytes = 0; bytes < WINDOW_BYTES;) {
      const response = responses.peek();
      if (response === undefined) {
        if (bytes > 0) break; // the next response must wait for this window too
        return void this.#receivers.delete(inbox);
      }
      if (bytes === 0 && this.#waitsForReceiver(response))
        return void (receiver.pollTimer = this.clock.setTimer(POLL_INTERVAL_MS, next));
      const step = response.steps.next();
      if (step.done === true) responses.shift()!.sent();
      else bytes += step.value;
    }
    // Without a connection the next message fails, which ends its response.
    this.link.flush().then(next, next);
  }

  #waitsForReceiver({ subject, waitsForReceiverUntil }: PacedResponse): boolean {
    return this.clock.now() < waitsForReceiverUntil && (this.link.unreadBytes?.(subject) ?? 0) > WINDOW_BYTES;
  }
}

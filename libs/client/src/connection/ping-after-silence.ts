import { messageOf, type Clock } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import { refusal } from "../calls/transport-failure";

/** A member's broker closes the connection of a client that has answered no ping for some seconds. */
const SILENCE_MS = 2000;

type Request = Parameters<Transport["request"]>;

/**
 * Pings the broker before a request that follows a long silence. After a pause of the application, the broker may have closed the
 * connection, and Node doesn't know it yet. A write that was sent then would have an unknown outcome, so it waits for the new connection.
 */
export class PingAfterSilence implements Pick<Transport, "request"> {
  #heardAt: number;
  /** Set while a ping is under way. */
  #waiting: { readonly request: Request; readonly endsAt: number }[] | undefined;

  constructor(
    private readonly requests: Pick<Transport, "request">,
    private readonly broker: Pick<Transport, "flush">,
    private readonly clock: Clock,
  ) {
    this.#heardAt = clock.now();
  }

  request(...request: Request): void {
    const now = this.clock.now();
    if (this.#waiting === undefined && now - this.#heardAt < SILENCE_MS) return this.#send(request, now);
    if (this.#waiting === undefined)
      this.broker.flush().then(
        () => this.#pinged(now, true),
        () => this.#pinged(now, false),
      );
    (this.#waiting ??= []).push({ request, endsAt: now + request[2].timeoutMs });
  }

  /** Sends the requests that wait, and all later ones, without a ping. Its answer would come after the connection was closed. */
  stopChecking(): void {
    this.#pinged(Infinity, true);
  }

  #pinged(sentAt: number, isAnswered: boolean): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    if (isAnswered) this.#heardAt = Math.max(this.#heardAt, sentAt);
    const now = this.clock.now();
    for (const { request, endsAt } of waiting) {
      const callback = request[3];
      if (!isAnswered || now >= endsAt) callback({ kind: "not-sent" });
      else this.#sendLater(request, now);
    }
  }

  /** The caller is gone, so it can't get the exception for a request that is too large. */
  #sendLater(request: Request, now: number): void {
    try {
      this.#send(request, now);
    } catch (error) {
      request[3](refusal("INVALID_ARGUMENT", messageOf(error)));
    }
  }

  /** An answer may have waited in the socket during a pause. So it shows only that the connection worked when its request left. */
  #send([subject, payload, options, callback]: Request, sentAt: number): void {
    this.requests.request(subject, payload, options, (result) => {
      if (result.kind === "answer") this.#heardAt = Math.max(this.#heardAt, sentAt);
      callback(result);
    });
  }
}

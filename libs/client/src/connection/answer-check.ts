import { EMPTY_BYTES, messageOf, type Clock, type Timer } from "@quorate/base";
import type { PublicSubjects } from "@quorate/protocol";
import { ECHO_HEADERS, IMPORTED_HEADER, type RequestResult, type Transport } from "@quorate/transport";
import { deferred } from "../calls/deferred";
import { refusal } from "../calls/transport-failure";
import { warnOnce } from "../warnings";
import type { Connected } from "./connect";

/** The time between the probes of a round. Each may go to another gateway, so one that hangs holds nothing up. */
const PROBE_EVERY_MS = 250;
const PROBES_PER_ROUND = 4;
/** On a slow link, an answer counts even if its round is over. */
const PROBE_TIMEOUT_MS = 30_000;

type Request = Parameters<Transport["request"]>;

/**
 * Holds requests back until a gateway's answer is known to reach this client's inbox.
 *
 * Between accounts and over a leaf node, each direction has its own permissions, and no broker reports a message that it doesn't pass
 * on. So a write could take effect although its caller hears nothing. The client doesn't try other inboxes, because other users may hear
 * those. Nor does `connect` fail, because a gateway that hangs for a while is just as silent.
 */
export class AnswerCheck implements Pick<Transport, "request"> {
  readonly #probed: string;
  readonly #watches: string;
  /** True once an answer has arrived, or the broker has denied the probe. */
  #isPassed = false;
  #isSilent = false;
  #inboxPrefix: string;
  /** The probes that the broker may still deny. */
  #probes = 0;
  #timer: Timer | undefined;
  /** What waits for the end of the round. It gets the result for its request, or `undefined` if that may be sent. */
  #waiting: ((failure: RequestResult | undefined) => void)[] = [];

  constructor(
    private readonly requests: Pick<Transport, "request">,
    private readonly connected: Pick<Connected, "transport" | "inboxPrefix" | "denials">,
    subjects: PublicSubjects,
    private readonly clock: Clock,
  ) {
    const { transport, denials } = connected;
    this.#probed = subjects.api("kv", "batch");
    this.#watches = subjects.api("watch", "create");
    this.#inboxPrefix = connected.inboxPrefix;
    denials.takenByProbe = (subject) => {
      if (subject !== this.#probed || this.#probes === 0) return false;
      this.#probes -= 1;
      this.#pass();
      return true;
    };
    transport.onStatus((status) => {
      const prefix = transport.inboxPrefix?.() ?? this.#inboxPrefix;
      if (status !== "connected" || prefix === this.#inboxPrefix) return;
      this.#inboxPrefix = prefix;
      this.#isPassed = this.#isSilent = false;
    });
  }

  /** Runs one round, and gives the process a warning if it stays without an answer. */
  async warnIfSilent(): Promise<void> {
    const ended = deferred<unknown>();
    this.#afterRound(ended.resolve);
    await ended.promise;
    if (this.#isSilent) warnOnce("QUORATE_NO_ANSWERS", `Calls will fail, because ${this.#whySilent}.`);
  }

  request(...request: Request): void {
    const [subject, payload, options, callback] = request;
    const reason = this.connected.denials.whyLoginFails;
    if (reason !== undefined) return queueMicrotask(() => callback({ kind: "not-sent", reason }));
    // A watch needs no gateway, and changes nothing.
    if (this.#isPassed || subject === this.#watches) return this.requests.request(...request);
    // A call that would time out during the round must learn the reason before that.
    if (this.#isSilent && options.timeoutMs <= 2 * PROBES_PER_ROUND * PROBE_EVERY_MS) {
      if (this.#timer === undefined) this.#probe(PROBES_PER_ROUND);
      return queueMicrotask(() => callback({ kind: "not-sent", reason: this.#whySilent }));
    }
    const endsAt = this.clock.now() + options.timeoutMs;
    this.#afterRound((failure) => {
      const timeoutMs = endsAt - this.clock.now();
      if (failure !== undefined || timeoutMs <= 0) return callback(failure ?? { kind: "not-sent" });
      try {
        this.requests.request(subject, payload, { ...options, timeoutMs }, callback);
      } catch (error) {
        callback(refusal("INVALID_ARGUMENT", messageOf(error))); // it is too large
      }
    });
  }

  /** Sends the requests that wait and all later ones, unless answers are known to be missing. The connection is about to be closed. */
  stopChecking(): void {
    if (!this.#isSilent) this.#pass();
  }

  get #whySilent(): string {
    return (
      `no gateway's answer arrives at the inbox ${this.#inboxPrefix}.>, although the broker takes the requests. ` +
      "Another NATS account must import this inbox as a stream (quorate broker-config --importers), and the user of a leaf node must be " +
      "allowed to subscribe to it. A connection of your own needs the inboxPrefix of its user. If all that holds, the gateways hang or are down"
    );
  }

  #afterRound(next: (failure: RequestResult | undefined) => void): void {
    this.#waiting.push(next);
    if (this.#timer === undefined) this.#probe(PROBES_PER_ROUND);
  }

  #probe(left: number): void {
    if (left === 0) {
      this.#isSilent = true;
      return this.#endRound({ kind: "not-sent", reason: this.#whySilent });
    }
    this.#timer = this.clock.setTimer(PROBE_EVERY_MS, () => this.#probe(left - 1));
    this.#probes += 1;
    const options = { timeoutMs: PROBE_TIMEOUT_MS, headers: ECHO_HEADERS };
    this.connected.transport.request(this.#probed, EMPTY_BYTES, options, (result) => this.#hear(result));
  }

  #hear(result: RequestResult): void {
    this.#probes = Math.max(0, this.#probes - 1);
    if (result.kind === "no-answer" && result.why === "timeout") return;
    this.#isSilent = false;
    // Without a gateway, the requests get the same result from the broker.
    if (result.kind === "no-responders") return this.#endRound(undefined);
    if (result.kind !== "answer") return this.#endRound({ kind: "not-sent" });
    if (result.headers?.[IMPORTED_HEADER] !== undefined)
      warnOnce(
        "QUORATE_SERVICE_IMPORT",
        "This NATS account imports the cluster as a service, which can lose watch events and the answers of calls above 512 KiB. " +
          `Import it as streams, with the inbox ${this.#inboxPrefix}.> (quorate broker-config --importers).`,
      );
    this.#pass();
  }

  #pass(): void {
    this.#isPassed = true;
    this.#endRound(undefined);
  }

  #endRound(failure: RequestResult | undefined): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const next of waiting) next(failure);
  }
}

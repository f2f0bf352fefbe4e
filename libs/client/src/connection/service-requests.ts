import type { Clock } from "@quorate/base";
import type { PublicSubjects } from "@quorate/protocol";
import {
  IMPORTED_HEADER,
  InstanceChoice,
  type Headers,
  type RequestResult,
  type Transport,
} from "@quorate/transport";
import { SUBSCRIPTION_REFUSED, type Requests } from "../calls/transport-failure";
import { warnOnce } from "../warnings";
import type { Connected } from "./connect";

/** After this time without a gateway, a call learns that it was not sent. It then tries again. If it times out, its outcome is definite. */
const HOLD_MS = 1000;

/**
 * Sends a client's requests to a gateway or fan-out that answers, and explains why there is none.
 *
 * Between accounts and over a leaf node, each direction has its own permissions, and no broker reports a message that it doesn't pass
 * on. So a write could take effect although its caller hears nothing. That can't happen here, because a request waits until a probe has
 * been answered. The client doesn't try other inboxes, because other users may hear those. Nor does `connect` fail, because a gateway that
 * hangs for a while is just as silent.
 */
export class ServiceRequests implements Requests {
  readonly #instances: InstanceChoice;
  readonly #requests: Pick<Transport, "request">;
  /** The inbox that a response has reached. The next login may have another one. */
  #provenInbox: string | undefined;
  #hasWaitedInVain = false;
  /** True if the last probe has come through a service import. */
  #isImportedAsService = false;

  constructor(
    private readonly connected: Pick<Connected, "transport" | "inboxPrefix" | "denials">,
    private readonly subjects: PublicSubjects,
    clock: Clock,
  ) {
    const { transport, denials } = connected;
    const options = { holdMs: HOLD_MS, resultOfHeld: this.#resultOfHeld, probed: this.#probed };
    this.#instances = new InstanceChoice(options, transport, clock);
    this.#requests = denials.guard(this.#instances);
    transport.onStatus((status) => {
      if (status === "connected") denials.brokerError = undefined;
    });
    denials.takenByProbe = (subject) => this.#instances.handleDenial(subject);
  }

  /** Looks for a gateway, and gives the process a warning if none answers. */
  warnIfSilent(): Promise<void> {
    return new Promise((resolve) =>
      this.#instances.prepare(this.subjects.api("kv", "batch"), 2 * HOLD_MS, (result) => {
        if (result.kind === "not-sent" && result.reason !== undefined && !this.#isInboxProven)
          warnOnce("QUORATE_NO_ANSWERS", `Calls will fail, because ${result.reason}.`);
        resolve();
      }),
    );
  }

  get refusedSubscriptions(): number {
    return this.connected.denials.refusedSubscriptions;
  }

  get whyWatchesFail(): string | undefined {
    if (!this.#isImportedAsService) return undefined;
    return (
      "this NATS account imports the cluster as a service, which loses watch events. " +
      `Import it as streams, with the inbox ${this.#inboxPrefix}.> (quorate broker-config --importers)`
    );
  }

  request(...[subject, payload, options, callback]: Parameters<Transport["request"]>): void {
    const reason = this.connected.denials.whyLoginFails;
    if (reason === undefined)
      this.#requests.request(subject, payload, options, (result) => callback(this.#explained(result)));
    else queueMicrotask(() => callback({ kind: "not-sent", reason }));
  }

  /** Sends the requests that wait and all later ones, unless answers are known to be missing. The connection is about to be closed. */
  stopChecking(): void {
    if (this.#isInboxProven || !this.#hasWaitedInVain) this.#instances.stop();
  }

  get #inboxPrefix(): string {
    return this.connected.transport.inboxPrefix?.() ?? this.connected.inboxPrefix;
  }

  get #isInboxProven(): boolean {
    return this.#provenInbox === this.#inboxPrefix;
  }

  /** Adds the broker's last error to a failure. The broker doesn't say which message it has refused, so the outcome stays as it is. */
  #explained(result: RequestResult): RequestResult {
    const { denials } = this.connected;
    if (result.kind === "answer") denials.brokerError = undefined;
    if (denials.brokerError === undefined || result.kind === "answer" || result.kind === "no-responders")
      return result;
    return { ...result, brokerError: denials.brokerError };
  }

  readonly #probed = (headers: Headers | undefined): void => {
    this.#provenInbox = this.#inboxPrefix;
    this.#isImportedAsService = headers?.[IMPORTED_HEADER] !== undefined;
  };

  readonly #resultOfHeld = (subject: string): RequestResult => {
    this.#hasWaitedInVain = true;
    const service = subject === this.subjects.api("watch", "create") ? "watch-fanout" : "gateway";
    if (!this.#isInboxProven && this.refusedSubscriptions > 0)
      return { kind: "not-sent", reason: `no ${service}'s answer arrives, and ${SUBSCRIPTION_REFUSED}` };
    const reason = this.#isInboxProven
      ? `no ${service} answers: all of them hang or are cut off, or the broker hangs`
      : `no ${service}'s answer arrives at the inbox ${this.#inboxPrefix}.>, although the broker takes the requests. ` +
        "Another NATS account must import this inbox as a stream (quorate broker-config --importers), and the user of a leaf node must be " +
        `allowed to subscribe to it. A connection of your own needs the inboxPrefix of its user. If all that holds, the ${service}s hang or are down`;
    return {
      kind: "not-sent",
      reason,
      isHeld: this.#isInboxProven,
      ...(!this.#isInboxProven && { name: "answers-lost" }),
    };
  };
}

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
import type { OpenConnection } from "./connect";

/**
 * How long a request is buffered while no gateway responds. The request then fails as not sent, and its call
 * retries. So a call that times out while buffered is known to have had no effect.
 */
const BUFFER_TIMEOUT_MS = 1000;

/**
 * Routes a client's requests to a responsive gateway or fan-out, and explains the failure if there is none.
 *
 * Requests may get through while responses are lost. Between NATS accounts and over a leaf node, each
 * direction has its own permissions, and brokers drop messages silently. A write would then take effect, but
 * its caller would never know. To prevent that, requests wait until a probe has received a response.
 *
 * If no response comes, the client doesn't try other inboxes, because other users may subscribe to those.
 * `connect` doesn't fail either, because the cause may be a gateway that only hangs for a while.
 */
export class ServiceRequests implements Requests {
  /** Probes gateways and fan-outs, and sends each request to one that responds. */
  readonly #instances: InstanceChoice;
  readonly #requests: Pick<Transport, "request">;
  /** The inbox prefix at which a response has arrived. The next login may use another one. */
  #verifiedInbox: string | undefined;
  /** True once a request has timed out while it waited for a probe to succeed. */
  #hasBufferTimedOut = false;
  /**
   * True if this NATS account imports the cluster's subjects with a NATS service import, and not with stream
   * imports. A service import loses watch events. The response to the last probe tells which import is used.
   */
  #isImportedAsService = false;

  constructor(
    /** The open connection to the broker. */
    private readonly connected: Pick<OpenConnection, "transport" | "inboxPrefix" | "denials">,
    private readonly subjects: PublicSubjects,
    clock: Clock,
  ) {
    const { transport, denials } = connected;
    const options = {
      queueTimeoutMs: BUFFER_TIMEOUT_MS,
      queueTimeoutResult: this.#bufferTimeoutResult,
      onProbeResult: this.#onProbeResponse,
    };
    this.#instances = new InstanceChoice(options, transport, clock);
    this.#requests = denials.wrap(this.#instances);
    transport.onStatus((status) => {
      if (status === "connected") denials.brokerError = undefined;
    });
    denials.handleProbeDenial = (subject) => this.#instances.handleDenial(subject);
  }

  /** Probes for a gateway, and emits a process warning if none responds. */
  warnIfUnresponsive(): Promise<void> {
    return new Promise((resolve) =>
      this.#instances.prepare(this.subjects.api("kv", "batch"), 2 * BUFFER_TIMEOUT_MS, (result) => {
        if (result.kind === "not-sent" && result.reason !== undefined && !this.#isInboxVerified)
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
    const reason = this.connected.denials.loginError;
    if (reason === undefined)
      this.#requests.request(subject, payload, options, (result) => callback(this.#withBrokerError(result)));
    else queueMicrotask(() => callback({ kind: "not-sent", reason }));
  }

  /**
   * Sends the buffered requests and all later ones without a probe, unless responses are known to get lost.
   * Called before the connection is closed.
   */
  stopChecking(): void {
    if (this.#isInboxVerified || !this.#hasBufferTimedOut) this.#instances.stop();
  }

  get #inboxPrefix(): string {
    return this.connected.transport.inboxPrefix?.() ?? this.connected.inboxPrefix;
  }

  get #isInboxVerified(): boolean {
    return this.#verifiedInbox === this.#inboxPrefix;
  }

  /**
   * Adds the broker's last error to a failed result. The broker doesn't say which message it has refused, so
   * an unknown outcome stays unknown.
   */
  #withBrokerError(result: RequestResult): RequestResult {
    const { denials } = this.connected;
    if (result.kind === "answer") denials.brokerError = undefined;
    if (denials.brokerError === undefined || result.kind === "answer" || result.kind === "no-responders")
      return result;
    return { ...result, brokerError: denials.brokerError };
  }

  readonly #onProbeResponse = (headers: Headers | undefined): void => {
    this.#verifiedInbox = this.#inboxPrefix;
    this.#isImportedAsService = headers?.[IMPORTED_HEADER] !== undefined;
  };

  readonly #bufferTimeoutResult = (subject: string): RequestResult => {
    this.#hasBufferTimedOut = true;
    const service = subject === this.subjects.api("watch", "create") ? "watch-fanout" : "gateway";
    if (!this.#isInboxVerified && this.refusedSubscriptions > 0)
      return { kind: "not-sent", reason: `no ${service}'s answer arrives, and ${SUBSCRIPTION_REFUSED}` };
    const reason = this.#isInboxVerified
      ? `no ${service} answers: all of them hang or are cut off, or the broker hangs`
      : `no ${service}'s answer arrives at the inbox ${this.#inboxPrefix}.>, although the broker takes the requests. ` +
        "Another NATS account must import this inbox as a stream (quorate broker-config --importers), and the user of a leaf node must be " +
        `allowed to subscribe to it. A connection of your own needs the inboxPrefix of its user. If all that holds, the ${service}s hang or are down`;
    return {
      kind: "not-sent",
      reason,
      isHeld: this.#isInboxVerified,
      ...(!this.#isInboxVerified && { name: "answers-lost" }),
    };
  };
}

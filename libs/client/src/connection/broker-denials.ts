import { groupSubjectOf, type RequestResult, type Transport } from "@quorate/transport";
import { errorResult, SUBSCRIPTION_LIMIT_TEXT } from "../calls/transport-failure";

/**
 * The state of one subject that has never responded: its pending requests, and how many times the broker has
 * denied permission to publish to it.
 */
interface PendingRequests {
  readonly callbacks: Set<(result: RequestResult) => void>;
  denials: number;
}

/**
 * Tracks the broker's permission violations, and fails the affected requests at once. The broker reports a
 * violation separately from its request, which would otherwise wait until its timeout.
 */
export class BrokerDenials {
  /**
   * While `connect` discovers the cluster, denied subjects are collected here and not reported: the
   * application didn't make those requests.
   */
  deniedDuringDiscovery: Set<string> | undefined;
  /**
   * A message that says that the configured cluster was not found on the broker, although other clusters
   * were. `connect` sets it. It is added to the errors of failing calls, until the configured cluster
   * responds.
   */
  missingClusterMessage: string | undefined;
  /** Why the last login has failed. */
  loginError: string | undefined;
  /**
   * A hook that sees each denied subject first. It returns true if the denial concerns one of the library's
   * own probes for a responsive gateway. Such a denial is not reported to the application.
   */
  handleProbeDenial: ((subject: string) => boolean) | undefined;
  /**
   * The broker's last error that names no subject, such as an exceeded limit. It is cleared by the next
   * response or connection.
   */
  brokerError: string | undefined;
  /**
   * Counts the subscriptions that the broker has refused because of its subscription limit. The broker
   * doesn't say which subscriptions it refused.
   */
  refusedSubscriptions = 0;
  readonly #respondedSubjects = new Set<string>();
  readonly #pendingBySubject = new Map<string, PendingRequests>();

  constructor(private readonly onDenied: ((subject: string) => void) | undefined) {}

  readonly handleDenial = (subject: string): void => {
    if (this.handleProbeDenial?.(subject) === true || groupSubjectOf(subject) !== undefined) return;
    if (this.deniedDuringDiscovery !== undefined) return void this.deniedDuringDiscovery.add(subject);
    this.onDenied?.(subject);
    const pending = this.#pendingBySubject.get(subject);
    if (pending === undefined) return;
    pending.denials += 1;
    // A denial doesn't say which request it concerns, so requests fail only when there is a denial for each.
    // With fewer denials, one request may have got through before the permissions changed.
    if (pending.denials < pending.callbacks.size) return;
    const message = `the broker doesn't let this connection send to ${subject}: its user lacks the permission, or the cluster has another name`;
    const hint =
      this.#respondedSubjects.size === 0 && this.missingClusterMessage
        ? `. ${this.missingClusterMessage}`
        : "";
    for (const finishRequest of [...pending.callbacks])
      finishRequest(errorResult("PERMISSION_DENIED", message + hint));
  };

  readonly handleBrokerError = (text: string): void => {
    this.brokerError = text.replace(/^'|'$/g, "");
    if (text.includes(SUBSCRIPTION_LIMIT_TEXT)) this.refusedSubscriptions += 1;
  };

  /**
   * Wraps `transport`, so that a request fails as soon as the broker denies it. Subjects that have responded
   * once bypass the tracking.
   */
  wrap(transport: Pick<Transport, "request">): Pick<Transport, "request"> {
    return {
      request: (subject, payload, options, callback) => {
        if (this.#respondedSubjects.has(subject))
          return transport.request(subject, payload, options, callback);
        const pending = this.#pendingBySubject.get(subject) ?? { callbacks: new Set(), denials: 0 };
        const finishRequest = (result: RequestResult): void => {
          if (!pending.callbacks.delete(finishRequest)) return;
          if (pending.callbacks.size === 0) this.#pendingBySubject.delete(subject);
          callback(result);
        };
        transport.request(subject, payload, options, (result) => {
          if (result.kind === "answer") this.#respondedSubjects.add(subject);
          // The denials counted so far may belong to this failed request, so they must not count against the
          // other requests.
          else pending.denials = 0;
          const missingClusterMessage =
            this.#respondedSubjects.size === 0 ? this.missingClusterMessage : undefined;
          finishRequest(
            result.kind === "no-responders" && missingClusterMessage !== undefined
              ? errorResult("UNAVAILABLE", missingClusterMessage)
              : result,
          );
        });
        pending.callbacks.add(finishRequest);
        this.#pendingBySubject.set(subject, pending);
      },
    };
  }
}

import { groupSubjectOf, type RequestResult, type Transport } from "@quorate/transport";
import { errorResult, SUBSCRIPTION_LIMIT_TEXT } from "../calls/transport-failure";

/**
 * The pending requests to a subject that has never responded, and how many denials the broker has sent for
 * it.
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
   * The explanation for failing calls, set by `connect` if the broker had only other clusters. It applies
   * until the cluster has responded.
   */
  missingClusterMessage: string | undefined;
  /** Why the last login has failed. */
  loginError: string | undefined;
  /** Returns true if a denial belongs to a probe of the library. Such a denial is not reported either. */
  handleProbeDenial: ((subject: string) => boolean) | undefined;
  /**
   * The broker's last error that names no subject, such as an exceeded limit. It is cleared by the next
   * response or connection.
   */
  brokerError: string | undefined;
  /** Counts the subscriptions that the broker has refused at its limit. It doesn't tell which they were. */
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
    // A denial doesn't identify its request. With fewer denials than requests, one request may have passed
    // before the permissions changed.
    if (pending.denials < pending.callbacks.size) return;
    const message = `the broker doesn't let this connection send to ${subject}: its user lacks the permission, or the cluster has another name`;
    const hint =
      this.#respondedSubjects.size === 0 && this.missingClusterMessage
        ? `. ${this.missingClusterMessage}`
        : "";
    for (const end of [...pending.callbacks]) end(errorResult("PERMISSION_DENIED", message + hint));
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
        const end = (result: RequestResult): void => {
          if (!pending.callbacks.delete(end)) return;
          if (pending.callbacks.size === 0) this.#pendingBySubject.delete(subject);
          callback(result);
        };
        transport.request(subject, payload, options, (result) => {
          if (result.kind === "answer") this.#respondedSubjects.add(subject);
          // The denials so far may be this request's.
          else pending.denials = 0;
          const why = this.#respondedSubjects.size === 0 ? this.missingClusterMessage : undefined;
          end(
            result.kind === "no-responders" && why !== undefined ? errorResult("UNAVAILABLE", why) : result,
          );
        });
        pending.callbacks.add(end);
        this.#pendingBySubject.set(subject, pending);
      },
    };
  }
}

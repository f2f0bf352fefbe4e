import { groupSubjectOf, type RequestResult, type Transport } from "@quorate/transport";
import { refusal, SUBSCRIPTION_LIMIT } from "../calls/transport-failure";

/** The requests to a subject that has never answered. */
interface Unanswered {
  readonly ends: Set<(result: RequestResult) => void>;
  denials: number;
}

/** Hears which subjects the broker refuses. The broker tells that apart from the request, which would wait until its timeout. */
export class Denials {
  /** While `connect` looks for the cluster, it collects the refused subjects here. The application didn't ask for those. */
  collected: Set<string> | undefined;
  /** Set by `connect` if the broker had only other clusters. It holds until the cluster has answered. */
  whyNobodyAnswers: string | undefined;
  /** Why the last login has failed. */
  whyLoginFails: string | undefined;
  /** Returns true if it takes a denial as that of its own probe. The application didn't ask for those either. */
  takenByProbe: ((subject: string) => boolean) | undefined;
  /** The broker's last error that names no subject, such as that of a limit. It holds until the next response or connection. */
  brokerError: string | undefined;
  /** Counts the subscriptions that the broker has refused at its limit. It doesn't tell which they were. */
  refusedSubscriptions = 0;
  readonly #answered = new Set<string>();
  readonly #unanswered = new Map<string, Unanswered>();

  constructor(private readonly onDenied: ((subject: string) => void) | undefined) {}

  readonly notice = (subject: string): void => {
    if (this.takenByProbe?.(subject) === true || groupSubjectOf(subject) !== undefined) return;
    if (this.collected !== undefined) return void this.collected.add(subject);
    this.onDenied?.(subject);
    const waiting = this.#unanswered.get(subject);
    if (waiting === undefined) return;
    waiting.denials += 1;
    // A denial names no request. With fewer denials than requests, one may have passed before the permissions changed.
    if (waiting.denials < waiting.ends.size) return;
    const message = `the broker doesn't let this connection send to ${subject}: its user lacks the permission, or the cluster has another name`;
    const more = this.#answered.size === 0 && this.whyNobodyAnswers ? `. ${this.whyNobodyAnswers}` : "";
    for (const end of [...waiting.ends]) end(refusal("PERMISSION_DENIED", message + more));
  };

  readonly noticeError = (text: string): void => {
    this.brokerError = text.replace(/^'|'$/g, "");
    if (text.includes(SUBSCRIPTION_LIMIT)) this.refusedSubscriptions += 1;
  };

  /** Returns the requests of `transport`, which now end when the broker refuses them. Subjects that have answered cost nothing. */
  guard(transport: Pick<Transport, "request">): Pick<Transport, "request"> {
    return {
      request: (subject, payload, options, callback) => {
        if (this.#answered.has(subject)) return transport.request(subject, payload, options, callback);
        const waiting = this.#unanswered.get(subject) ?? { ends: new Set(), denials: 0 };
        const end = (result: RequestResult): void => {
          if (!waiting.ends.delete(end)) return;
          if (waiting.ends.size === 0) this.#unanswered.delete(subject);
          callback(result);
        };
        transport.request(subject, payload, options, (result) => {
          if (result.kind === "answer") this.#answered.add(subject);
          // The denials so far may be this request's.
          else waiting.denials = 0;
          const why = this.#answered.size === 0 ? this.whyNobodyAnswers : undefined;
          end(result.kind === "no-responders" && why !== undefined ? refusal("UNAVAILABLE", why) : result);
        });
        waiting.ends.add(end);
        this.#unanswered.set(subject, waiting);
      },
    };
  }
}

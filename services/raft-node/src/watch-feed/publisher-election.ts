import type { Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { PublisherElectionResponse, PublisherElectionRequest } from "@quorate/wire";

type FanoutId = PublisherElectionRequest["source"];

/**
 * Elects the watch fan-out that publishes events on NATS subjects. The first fan-out to ask is elected, and
 * stays elected while it keeps asking. Only the Raft leader holds this election, so there is one publisher at
 * a time, except while two members both believe that they lead. A new leader waits until the current
 * publisher has had time to ask before it elects another fan-out. Otherwise both would publish.
 *
 * The last published revision is remembered across changes of publisher and leader, and the next publisher
 * continues after it.
 */
export class PublisherElection {
  #term = 0 as Term;
  #publisher: FanoutId | undefined;
  #publisherExpiresAt = -Infinity;
  /**
   * The time from which any fan-out may be elected in this term. Before that time, only the current publisher
   * is accepted.
   */
  #openToAllFrom = -Infinity;
  #publishedRevision = 0 as Revision;

  constructor(
    private readonly options: {
      /** How long a publisher that does not ask again stays elected, in milliseconds. */
      readonly ttlMs: number;
      /** The maximum interval between two election requests of a fan-out, in milliseconds. */
      readonly requestMs: number;
    },
  ) {}

  /**
   * Handles a fan-out's request, and returns the elected publisher.
   *
   * @param term The term that this node leads.
   * @param now A monotonic time in milliseconds.
   */
  handleRequest(
    { source: fanoutId, published: publishedRevision, holds: isCurrentPublisher }: PublisherElectionRequest,
    term: Term,
    now: number,
  ): PublisherElectionResponse {
    if (publishedRevision > this.#publishedRevision) this.#publishedRevision = publishedRevision;
    if (this.#term !== term) {
      this.#term = term;
      this.#publisher = undefined;
      this.#openToAllFrom = now + this.options.requestMs;
    }
    if (this.#publisher !== undefined && now >= this.#publisherExpiresAt) this.#publisher = fanoutId;
    if (this.#publisher === undefined && (isCurrentPublisher || now >= this.#openToAllFrom))
      this.#publisher = fanoutId;
    if (this.#publisher === fanoutId) this.#publisherExpiresAt = now + this.options.ttlMs;
    return { holder: this.#publisher, published: this.#publishedRevision };
  }
}

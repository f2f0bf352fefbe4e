import type { Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { PublisherElectionResponse, PublisherElectionRequest } from "@quorate/wire";

type SourceId = PublisherElectionRequest["source"];

/**
 * Elects the fan-out that publishes event subjects: the first one that asks, for as long as it keeps asking.
 * Only the leader's election counts, so one fan-out publishes at a time, except while two nodes believe that
 * they lead. A new leader keeps the current publisher. It elects another one only after the current publisher
 * has had time to ask; otherwise both would publish.
 *
 * The published revision outlives a publisher and a leader, and the next publisher goes on after it.
 */
export class PublisherElection {
  #term = 0 as Term;
  #publisher: SourceId | undefined;
  #expiresAt = -Infinity;
  /** From this time on, in this term, a fan-out that was not the publisher may be elected. */
  #openToAllFrom = -Infinity;
  #published = 0 as Revision;

  constructor(
    private readonly options: {
      /** How long a publisher that does not ask again stays elected, in milliseconds. */
      readonly ttlMs: number;
      /** Every fan-out asks within this many milliseconds. */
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
    { source, published, holds }: PublisherElectionRequest,
    term: Term,
    now: number,
  ): PublisherElectionResponse {
    if (published > this.#published) this.#published = published;
    if (this.#term !== term) {
      this.#term = term;
      this.#publisher = undefined;
      this.#openToAllFrom = now + this.options.requestMs;
    }
    if (this.#publisher !== undefined && now >= this.#expiresAt) this.#publisher = source;
    if (this.#publisher === undefined && (holds || now >= this.#openToAllFrom)) this.#publisher = source;
    if (this.#publisher === source) this.#expiresAt = now + this.options.ttlMs;
    return { holder: this.#publisher, published: this.#published };
  }
}

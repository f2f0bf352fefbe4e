import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { tryDecode } from "@quorate/protocol";
import type { RequestResult, Transport } from "@quorate/transport";
import type { SourceId } from "@quorate/watch";
import {
  decodePublisherElectionResponse,
  encodePublisherElectionRequest,
  type PublisherElectionResponse,
  type Subjects,
} from "@quorate/wire";
import type { PublisherElectionMessage } from "./event-publisher";
import type { MemberId } from "../feed/node-directory";

export interface PublisherCandidateOptions {
  /** This fan-out's id. */
  readonly source: SourceId;
  /**
   * How often the fan-out renews its candidacy for publishing event subjects at the Raft leader, in
   * milliseconds.
   */
  readonly renewMs: number;
  readonly responseTimeoutMs: number;
  /**
   * How long this fan-out keeps publishing without a response from the Raft leader. The leader must wait at
   * least as long before it elects another fan-out, so that there is only one publisher at a time.
   */
  readonly leaseMs: number;
}

export interface PublisherCandidateDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly leader: () => MemberId | undefined;
  /** Asks the nodes for the current leader. */
  readonly findLeader: () => void;
  /** Returns the revision up to which events have been published. */
  readonly published: () => Revision;
  readonly fanout: ActorRef<PublisherElectionMessage>;
}

/**
 * Regularly asks the Raft leader to elect this fan-out as the one that publishes changes as NATS messages.
 * Each request includes the revision up to which events have been published, so that a new Raft leader learns
 * that revision.
 */
export class PublisherCandidate {
  #renewalTimer: Timer | undefined;
  #leaseExpiresAt = -Infinity;
  #isClosed = false;

  constructor(
    private readonly options: PublisherCandidateOptions,
    private readonly dependencies: PublisherCandidateDependencies,
  ) {
    this.#renewCandidacy();
  }

  close(): void {
    this.#isClosed = true;
    this.#renewalTimer?.cancel();
  }

  #renewCandidacy(): void {
    const { source, renewMs, responseTimeoutMs: timeoutMs } = this.options;
    const { transport, subjects, clock, leader: getLeader, published } = this.dependencies;
    this.#renewalTimer = clock.setTimer(renewMs, () => this.#renewCandidacy());
    const leader = getLeader();
    if (leader === undefined) return this.#onNoResponse();
    const sentAt = clock.now();
    const holdsLease = sentAt < this.#leaseExpiresAt;
    const request = encodePublisherElectionRequest({ source, published: published(), holds: holdsLease });
    transport.request(subjects.node(leader, "seat"), request, { timeoutMs }, (result) => {
      if (this.#isClosed) return;
      const response = decodeElectionResult(result);
      if (response?.holder === undefined) return this.#onNoResponse();
      const isElected = response.holder === source;
      // This fan-out counts its lease from when it sent the request. The leader counts from when the request
      // arrived, so the lease expires here first.
      this.#leaseExpiresAt = isElected ? sentAt + this.options.leaseMs : -Infinity;
      this.dependencies.fanout.tell({ kind: "publisher-election", isElected, published: response.published });
    });
  }

  #onNoResponse(): void {
    const { clock, fanout, findLeader } = this.dependencies;
    findLeader(); // the known leader may be out of date
    if (clock.now() >= this.#leaseExpiresAt)
      fanout.tell({ kind: "publisher-election", isElected: false, published: 0 as Revision });
  }
}

function decodeElectionResult(result: RequestResult): PublisherElectionResponse | undefined {
  return result.kind === "answer" ? tryDecode(decodePublisherElectionResponse, result.payload) : undefined;
}

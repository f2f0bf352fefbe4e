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
  readonly source: SourceId;
  /** How often the candidacy is renewed at the leader, in milliseconds. */
  readonly renewMs: number;
  readonly responseTimeoutMs: number;
  /**
   * How long this fan-out goes on publishing without a response. The leader must wait at least as long before
   * it elects another one, so that there is only one publisher.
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
  readonly published: () => Revision;
  readonly fanout: ActorRef<PublisherElectionMessage>;
}

/**
 * Asks the leader regularly to elect this fan-out as the publisher of event subjects. Each request names the
 * revision up to which events are published, so that a new leader learns it.
 */
export class PublisherCandidate {
  #timer: Timer | undefined;
  #leaseExpiresAt = -Infinity;
  #closed = false;

  constructor(
    private readonly options: PublisherCandidateOptions,
    private readonly dependencies: PublisherCandidateDependencies,
  ) {
    this.#renew();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #renew(): void {
    const { source, renewMs, responseTimeoutMs: timeoutMs } = this.options;
    const { transport, subjects, clock, leader: knownLeader, published } = this.dependencies;
    this.#timer = clock.setTimer(renewMs, () => this.#renew());
    const leader = knownLeader();
    if (leader === undefined) return this.#onNoResponse();
    const sentAt = clock.now();
    const holds = sentAt < this.#leaseExpiresAt;
    const request = encodePublisherElectionRequest({ source, published: published(), holds });
    transport.request(subjects.node(leader, "seat"), request, { timeoutMs }, (result) => {
      if (this.#closed) return;
      const response = decodeElectionResult(result);
      if (response?.holder === undefined) return this.#onNoResponse();
      const isElected = response.holder === source;
      // The lease counts from the request. The leader counts from its arrival, which is later.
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

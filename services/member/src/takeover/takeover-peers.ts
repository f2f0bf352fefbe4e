import { hexId } from "@quorate/base";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "@quorate/raft-node";
import { ID, TEXTS_BY_ID } from "@quorate/storage";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { BallotRequest, TakeoverReport } from "./ballot";
import { decodeBallotRequest, encodeBallotRequest, REPORT, reportFields } from "./ballot-text";

/** Another member's response while the members agree on whose etcd data the new cluster continues from. */
export type PeerResponse =
  /** The member is also taking over data of etcd. */
  | { readonly kind: "report"; readonly report: TakeoverReport; readonly agrees: boolean }
  /**
   * The responding member has finished its takeover and runs as Quorate. So the members have already chosen
   * the source: the member whose etcd data the cluster continues from. If the responder is the source,
   * `directories` maps each member that took part in the choice to the id of its data directory.
   */
  | {
      readonly kind: "running";
      readonly clusterId: bigint | undefined;
      readonly directories: ReadonlyMap<bigint, string>;
    }
  /** The member's data directory is empty. */
  | { readonly kind: "empty" }
  /** The member has not responded. */
  | { readonly kind: "none" };

export interface TakeoverPeersOptions {
  /** The id of this member. */
  readonly self: bigint;
  readonly clusterId: bigint;
  /**
   * Handles a Paxos request from another member. Any promise must be on disk before this function returns.
   */
  readonly handleRequest: (request: BallotRequest) => {
    readonly report: TakeoverReport;
    readonly agrees: boolean;
  };
}

const PEER_RESPONSE_SCHEMA = z.object({
  state: z.string().optional(),
  takeover: z.object({ report: REPORT, agrees: z.boolean() }).optional(),
  copy: z.object({ clusterId: ID.optional() }).optional(),
  clusterId: ID.optional(),
  directories: TEXTS_BY_ID.prefault({}),
});

const RESPONSE_TIMEOUT_MS = 500;

/**
 * Carries the messages between the members of a stopped etcd cluster while they switch to Quorate. It uses
 * the NATS subjects on which the members of a new cluster find each other, for two reasons. An initial member
 * with an empty disk asks on these subjects, and so learns that data exist. And members that already run as
 * Quorate respond on them.
 */
export class TakeoverPeers implements Disposable {
  readonly #subscription: Subscription;

  /** Starts responding to the other members at once. */
  constructor(
    private readonly options: TakeoverPeersOptions,
    private readonly dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  ) {
    const { self, clusterId, handleRequest } = options;
    // Respond even if the message is not a Paxos request. An initial member with an empty disk must learn
    // that this member has data.
    const decodeRequest = (payload: Uint8Array) => ({ question: decodeBallotRequest(payload, clusterId) });
    this.#subscription = serveBootstrapSubject(
      dependencies,
      self,
      ["founders", decodeRequest],
      ({ question: ballotRequest }, reply) => {
        const { report, agrees } = handleRequest(ballotRequest ?? { kind: "report" });
        const dataSummary = {
          clusterId: hexId(clusterId),
          revision: 0,
          lastIndex: report.last.index,
          appliedIndex: report.last.index,
          hasLeader: false,
        };
        const ballotResponse = ballotRequest && { report: reportFields(report), agrees };
        reply({ state: "begun", copy: dataSummary, takeover: ballotResponse });
      },
    );
  }

  [Symbol.dispose](): void {
    this.#subscription.unsubscribe();
  }

  /** Sends a request to all members at once, and waits for half a second at most. */
  broadcast(members: readonly bigint[], request: BallotRequest): Promise<ReadonlyMap<bigint, PeerResponse>> {
    const pendingResponses = members.map(async (id) => [id, await this.#requestFrom(id, request)] as const);
    return Promise.all(pendingResponses).then((responses) => new Map(responses));
  }

  async #requestFrom(id: bigint, request: BallotRequest): Promise<PeerResponse> {
    const { self, clusterId } = this.options;
    const payload = encodeBallotRequest(self, clusterId, request);
    const response = await requestOnBootstrapSubject(
      this.dependencies,
      id,
      payload,
      PEER_RESPONSE_SCHEMA,
      RESPONSE_TIMEOUT_MS,
    );
    if (response === undefined) return { kind: "none" };
    const { state, takeover, copy, directories } = response;
    if (state === "empty") return { kind: "empty" };
    if (takeover !== undefined) return { kind: "report", ...takeover };
    return { kind: "running", clusterId: copy?.clusterId ?? response.clusterId, directories };
  }
}

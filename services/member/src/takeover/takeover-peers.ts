import { hexId } from "@quorate/base";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "@quorate/raft-node";
import { ID, TEXTS_BY_ID } from "@quorate/storage";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { BallotRequest, TakeoverReport } from "./ballot";
import { decodeBallotRequest, encodeBallotRequest, REPORT, reportFields } from "./ballot-text";

/** The response of another member. */
export type PeerResponse =
  /** The member is also taking over data of etcd. */
  | { readonly kind: "report"; readonly report: TakeoverReport; readonly agrees: boolean }
  /**
   * The member is already running, so the choice was made. If it is the source, `directories` are those of
   * the choice.
   */
  | {
      readonly kind: "running";
      readonly clusterId: bigint | undefined;
      readonly directories: ReadonlyMap<bigint, string>;
    }
  /** Its data directory is empty. */
  | { readonly kind: "empty" }
  | { readonly kind: "none" };

export interface TakeoverPeersOptions {
  readonly self: bigint;
  readonly clusterId: bigint;
  /** Handles a request. What it has promised must be on disk when it returns. */
  readonly handleRequest: (request: BallotRequest) => {
    readonly report: TakeoverReport;
    readonly agrees: boolean;
  };
}

const PEER_RESPONSE = z.object({
  state: z.string().optional(),
  takeover: z.object({ report: REPORT, agrees: z.boolean() }).optional(),
  copy: z.object({ clusterId: ID.optional() }).optional(),
  clusterId: ID.optional(),
  directories: TEXTS_BY_ID.prefault({}),
});

const RESPONSE_TIMEOUT_MS = 500;

/**
 * The connection between the members of a stopped etcd cluster. It uses the bootstrap subjects, so that an
 * initial member with an empty disk learns that data exist, and members that are already running respond.
 */
export class TakeoverPeers implements Disposable {
  readonly #subscription: Subscription;

  /** Starts responding to the other members at once. */
  constructor(
    private readonly options: TakeoverPeersOptions,
    private readonly dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  ) {
    const { self, clusterId, handleRequest: respond } = options;
    // Each initial member gets a response, also one that asks for no ballot.
    const read = (payload: Uint8Array) => ({ question: decodeBallotRequest(payload, clusterId) });
    this.#subscription = serveBootstrapSubject(
      dependencies,
      self,
      ["founders", read],
      ({ question }, reply) => {
        const { report, agrees } = respond(question ?? { kind: "report" });
        const copy = {
          clusterId: hexId(clusterId),
          revision: 0,
          lastIndex: report.last.index,
          appliedIndex: report.last.index,
          hasLeader: false,
        };
        const takeover = question && { report: reportFields(report), agrees };
        reply({ state: "begun", copy, takeover });
      },
    );
  }

  [Symbol.dispose](): void {
    this.#subscription.unsubscribe();
  }

  /** Sends a request to all members at once, and waits for half a second at most. */
  broadcast(members: readonly bigint[], request: BallotRequest): Promise<ReadonlyMap<bigint, PeerResponse>> {
    const pending = members.map(async (id) => [id, await this.#requestFrom(id, request)] as const);
    return Promise.all(pending).then((responses) => new Map(responses));
  }

  async #requestFrom(id: bigint, request: BallotRequest): Promise<PeerResponse> {
    const { self, clusterId } = this.options;
    const payload = encodeBallotRequest(self, clusterId, request);
    const response = await requestOnBootstrapSubject(
      this.dependencies,
      id,
      payload,
      PEER_RESPONSE,
      RESPONSE_TIMEOUT_MS,
    );
    if (response === undefined) return { kind: "none" };
    const { state, takeover, copy, directories } = response;
    if (state === "empty") return { kind: "empty" };
    if (takeover !== undefined) return { kind: "report", ...takeover };
    return { kind: "running", clusterId: copy?.clusterId ?? response.clusterId, directories };
  }
}

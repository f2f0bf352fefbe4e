import type { TimelineQuery } from "@quorate/inspection";
import { tryDecode } from "@quorate/protocol";
import type { RequestResult, Transport } from "@quorate/transport";
import {
  decodeNodeStatus,
  decodeNodeAnswer,
  encodeMaintenanceRequest,
  encodeNodeStatusRequest,
  encodeReadRequest,
  type ExpiredLeaseList,
  type NodeAnswer,
  type NodeStatus,
  type NodeStatusRequest,
  type Note,
  type RawMaintenanceQuery,
  type ReadRequest,
  type Subjects,
} from "@quorate/wire";
import type { MemberId } from "./leader-view";

/** How long one node may take to answer a request that is not batched, before another one is asked. */
export const NODE_ANSWER_MS = 1000;

/** Sends single requests to one node. */
export class NodeQueries {
  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
  ) {}

  /** Reads the node's status. `undefined`: it didn't answer within `timeoutMs`. */
  status(member: MemberId, timeoutMs: number, done: (status: NodeStatus | undefined) => void): void {
    this.#status(member, { metrics: false }, timeoutMs, done);
  }

  /** Like {@link status}, with the node's metrics.  */
  metrics(member: MemberId, timeoutMs: number, done: (status: NodeStatus | undefined) => void): void {
    this.#status(member, { metrics: true, notes: true }, timeoutMs, done);
  }

  /** Like {@link status}, with the notes that the node keeps. Nodes of earlier builds send none. */
  notes(member: MemberId, timeoutMs: number, done: (status: NodeStatus | undefined) => void): void {
    this.#status(member, { metrics: false, notes: true }, timeoutMs, done);
  }

  /** Like {@link status}, with the node's answer about the timeline. */
  timeline(
    member: MemberId,
    query: TimelineQuery,
    timeoutMs: number,
    done: (status: NodeStatus | undefined) => void,
  ): void {
    this.#status(member, { metrics: false, timeline: JSON.stringify(query) }, timeoutMs, done);
  }

  leaveNote(member: MemberId, note: Note, timeoutMs: number, done: (isKept: boolean) => void): void {
    this.#status(member, { metrics: false, note }, timeoutMs, (status) => done(status !== undefined));
  }

  /** Returns the leases that expired after the log entry `after`. `undefined`: there are none, or the node didn't answer. */
  expiredLeases(
    member: MemberId,
    after: number,
    timeoutMs: number,
    done: (expired: ExpiredLeaseList | undefined) => void,
  ): void {
    this.#status(member, { metrics: false, expiredAfter: after }, timeoutMs, (status) =>
      done(status?.expired),
    );
  }

  /**
   * Waits until the node has applied everything that the cluster acknowledged before this call. This is a linearizable read
   * without keys.
   */
  confirm(member: MemberId, timeoutMs: number, done: (confirmed: boolean) => void): void {
    this.#readNothing(member, { serializable: false }, timeoutMs, done);
  }

  /** Waits until the node has applied `revision`, which another node has applied. It needs a majority only if it has not. */
  reach(member: MemberId, revision: number, timeoutMs: number, done: (hasReached: boolean) => void): void {
    this.#readNothing(member, { serializable: true, minRevision: revision }, timeoutMs, done);
  }

  #readNothing(
    member: MemberId,
    request: Omit<ReadRequest, "reads">,
    timeoutMs: number,
    done: (isAnswered: boolean) => void,
  ): void {
    const nothing = encodeReadRequest({ ...request, reads: [] });
    this.#ask(member, "read", nothing, timeoutMs, (payload) => {
      done(payload !== undefined && tryDecode(decodeNodeAnswer, payload)?.kind === "results");
    });
  }

  /**
   * Sends a query that can take long.
   *
   * @param done Gets "absent" if the node isn't connected, and `undefined` if it didn't answer within `timeoutMs`.
   */
  maintenance(
    member: MemberId,
    query: RawMaintenanceQuery,
    timeoutMs: number,
    done: (answer: NodeAnswer | "absent" | undefined) => void,
  ): void {
    const payload = encodeMaintenanceRequest(query, timeoutMs);
    this.transport.request(this.subjects.node(member, "maintenance"), payload, { timeoutMs }, (result) => {
      if (result.kind === "answer") done(tryDecode(decodeNodeAnswer, result.payload));
      else done(result.kind === "no-responders" ? "absent" : undefined);
    });
  }

  #status(
    member: MemberId,
    request: NodeStatusRequest,
    timeoutMs: number,
    done: (status: NodeStatus | undefined) => void,
  ): void {
    this.#ask(member, "status", encodeNodeStatusRequest(request), timeoutMs, (payload) =>
      done(payload && tryDecode(decodeNodeStatus, payload)),
    );
  }

  #ask(
    member: MemberId,
    operation: "status" | "read",
    payload: Uint8Array,
    timeoutMs: number,
    done: (payload: Uint8Array | undefined) => void,
  ): void {
    this.transport.request(
      this.subjects.node(member, operation),
      payload,
      { timeoutMs },
      (result: RequestResult) => {
        done(result.kind === "answer" ? result.payload : undefined);
      },
    );
  }
}

import type { TimelineQuery } from "@quorate/inspection";
import { tryDecode } from "@quorate/protocol";
import { requestPayload, type RequestResult, type Transport } from "@quorate/transport";
import {
  decodeNodeStatus,
  decodeNodeResponse,
  encodeMaintenanceRequest,
  encodeReadRequest,
  decodeExpiredLeases,
  decodeStatusWithMetrics,
  decodeStatusWithTimeline,
  encodeNodeQuery,
  encodeMembershipChangeRequest,
  NODE_QUERIES,
  NODE_STATUSES,
  type ExpiredLeaseList,
  type NodeResponse,
  type NodeStatus,
  type StatusReport,
  type RawMaintenanceQuery,
  type ReadRequest,
  type Subjects,
  type NodeQuery,
  type StatusWithMetrics,
  type StatusWithReports,
  type StatusWithTimeline,
  type SiteChangeRequest,
} from "@quorate/wire";
import type { MemberId } from "./leader-view";

/** How long one node may take to respond to a request that is not batched, before another one is tried. */
export const NODE_TIMEOUT_MS = 1000;

const STATUS_QUERY = NODE_QUERIES.pack({ kind: "status" });

/** Sends single requests to one node. */
export class NodeQueries {
  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
  ) {}

  /** Reads a node's status. `done` gets `undefined` if the node didn't respond within `timeoutMs`. */
  status(member: MemberId, timeoutMs: number, done: (status: NodeStatus | undefined) => void): void {
    const subject = this.subjects.node(member, "status");
    requestPayload(this.transport, subject, STATUS_QUERY, { timeoutMs }, (result) => {
      if (result.kind !== "answer") done(undefined);
      else done(NODE_STATUSES.unpack(result) ?? tryDecode(decodeNodeStatus, result.payload));
    });
  }

  metrics(member: MemberId, timeoutMs: number, done: (status: StatusWithMetrics | undefined) => void): void {
    this.#query(member, { kind: "metrics" }, decodeStatusWithMetrics, timeoutMs, done);
  }

  statusReports(
    member: MemberId,
    timeoutMs: number,
    done: (status: StatusWithReports | undefined) => void,
  ): void {
    this.#query(member, { kind: "notes" }, decodeStatusWithMetrics, timeoutMs, done);
  }

  timeline(
    member: MemberId,
    query: TimelineQuery,
    timeoutMs: number,
    done: (status: StatusWithTimeline | undefined) => void,
  ): void {
    this.#query(
      member,
      { kind: "timeline", query: JSON.stringify(query) },
      decodeStatusWithTimeline,
      timeoutMs,
      done,
    );
  }

  sendStatusReport(
    member: MemberId,
    report: StatusReport,
    timeoutMs: number,
    done: (isStored: boolean) => void,
  ): void {
    this.#query(member, { kind: "leave-note", note: report }, decodeNodeStatus, timeoutMs, (status) =>
      done(status !== undefined),
    );
  }

  /**
   * Reads the leases that expired after the log index `afterIndex`. `done` gets `undefined` if there are
   * none, or if the node didn't respond.
   */
  expiredLeases(
    member: MemberId,
    afterIndex: number,
    timeoutMs: number,
    done: (expired: ExpiredLeaseList | undefined) => void,
  ): void {
    this.#query(member, { kind: "expired-leases", after: afterIndex }, decodeExpiredLeases, timeoutMs, done);
  }

  /**
   * Waits until the node has applied everything that the cluster acknowledged before this call. This is a
   * linearizable read without keys.
   */
  readBarrier(member: MemberId, timeoutMs: number, done: (isConfirmed: boolean) => void): void {
    this.#sendEmptyRead(member, { serializable: false }, timeoutMs, done);
  }

  /**
   * Waits until the node has applied `revision`, which another node is known to have applied. A quorum is
   * needed only if this node is still behind that revision.
   */
  waitForRevision(
    member: MemberId,
    revision: number,
    timeoutMs: number,
    done: (hasReached: boolean) => void,
  ): void {
    this.#sendEmptyRead(member, { serializable: true, minRevision: revision }, timeoutMs, done);
  }

  #sendEmptyRead(
    member: MemberId,
    request: Omit<ReadRequest, "reads">,
    timeoutMs: number,
    done: (hasSucceeded: boolean) => void,
  ): void {
    const emptyRead = encodeReadRequest({ ...request, reads: [] });
    this.#request(member, "read", emptyRead, timeoutMs, (payload) => {
      done(payload !== undefined && tryDecode(decodeNodeResponse, payload)?.kind === "results");
    });
  }

  /**
   * Sends a maintenance request, which can take long.
   *
   * @param done Gets "absent" if the node isn't connected, and `undefined` if it didn't answer within
   *   `timeoutMs`.
   */
  maintenance(
    member: MemberId,
    query: RawMaintenanceQuery,
    timeoutMs: number,
    done: (response: NodeResponse | "absent" | undefined) => void,
  ): void {
    this.#sendCommand(member, "maintenance", encodeMaintenanceRequest(query, timeoutMs), timeoutMs, done);
  }

  /**
   * Asks a member to start a site failover.
   *
   * @param done Gets "absent" if the node isn't connected, and `undefined` if it didn't respond within
   *   `timeoutMs`.
   */
  failover(
    member: MemberId,
    request: SiteChangeRequest,
    timeoutMs: number,
    done: (response: NodeResponse | "absent" | undefined) => void,
  ): void {
    this.#sendCommand(
      member,
      "membership",
      encodeMembershipChangeRequest({ operation: request, skipHealthCheck: false }),
      timeoutMs,
      done,
    );
  }

  #sendCommand(
    member: MemberId,
    operation: "maintenance" | "membership",
    payload: Uint8Array,
    timeoutMs: number,
    done: (response: NodeResponse | "absent" | undefined) => void,
  ): void {
    this.transport.request(this.subjects.node(member, operation), payload, { timeoutMs }, (result) => {
      if (result.kind === "answer") done(tryDecode(decodeNodeResponse, result.payload));
      else done(result.kind === "no-responders" ? "absent" : undefined);
    });
  }

  #query<Decoded>(
    member: MemberId,
    query: NodeQuery,
    decode: (bytes: Uint8Array) => Decoded | undefined,
    timeoutMs: number,
    done: (response: Decoded | undefined) => void,
  ): void {
    this.#request(member, "status", encodeNodeQuery(query), timeoutMs, (payload) =>
      done(payload && tryDecode(decode, payload)),
    );
  }

  #request(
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

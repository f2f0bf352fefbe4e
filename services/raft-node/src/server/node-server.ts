import { ByteArena, type ActorRef, type Clock } from "@quorate/base";
import { BATCH_COST, BatchLimit } from "@quorate/fair";
import type { StatusReports } from "@quorate/inspection";
import { tryDecode, wireId, withTraces } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { guardTelemetry, type Tracer } from "@quorate/telemetry";
import {
  retainPayload,
  publishPayload,
  type Headers,
  type InboundMessage,
  type Subscription,
  type Transport,
} from "@quorate/transport";
import {
  readBacklogClient,
  batchCostHeaders,
  decodeLeaseRequest,
  decodeMembershipChangeRequest,
  decodeProposeRequest,
  decodeReadRequest,
  canAllMembersApply,
  stalePositionFilter,
  staleHeaders,
  withoutStaleCommands,
  decodeNodeQuery,
  encodeNodeQueryResponse,
  NODE_QUERIES,
  NODE_STATUSES,
  PROPOSALS,
  toProposeRequest,
  type StatusReportWithAge,
  type ResponsePartRequest,
  type NodeStatus,
  type ProposeRequest,
  type StaleCommands,
  type Subjects,
  type NodeQuery,
  type NodeQueryResult,
  type SiteChangeRequest,
  type StatusReport,
} from "@quorate/wire";
import { isOldVersion } from "@quorate/state-machine";
import { FANOUT_LIMITS, StatusReportStore, PRESENCE_LIMITS } from "./status-report-store";
import { RequestWaits, type WaitHistograms } from "../meters/request-waits";
import type { ExpiredLeases } from "../leases/expired-leases";
import type { LeaseKeeper } from "../leases/lease-keeper";
import { DeliveryWindow } from "./delivery-window";
import { WriteFence } from "./write-fence";
import type { Requester, RaftMessage } from "../messages/raft-messages";
import { startRequestSpan } from "../meters/request-span";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";

export interface NodeServerDependencies {
  readonly subjects: Subjects;
  readonly transport: Transport;
  readonly raft: ActorRef<RaftMessage>;
  readonly lessor: Pick<LeaseKeeper, "handle">;
  readonly tracer: Tracer;
  readonly clock: Clock;
  /** The histograms of the time that requests wait in each step. */
  readonly waits: WaitHistograms;
  /** Returns the facts about this machine for the status reports, such as memory and disk space. */
  readonly machine: () => StatusReports["machine"];
  readonly status: () => NodeStatus;
  /** Called with each status report of the active backup agent, as JSON. */
  readonly backupsReported?: ((json: string) => void) | undefined;
  /**
   * Answers a backup agent's `BackupMemoryQuery` with what this member remembers about backups
   * (`MemberBackupMemory`). Both are JSON.
   */
  readonly backupMemory?: ((query: string) => string) | undefined;
  /** Called with the target of an operator's `move-leader` request, before the leadership is transferred. */
  readonly leaderChosen?: (member: MemberId) => void;
  /** Performs a site switch or a failover, and returns the response. */
  readonly handleSiteRequest: (request: SiteChangeRequest) => Promise<Uint8Array>;
  /** Sets or removes the witness, and returns the response. */
  readonly handleWitnessRequest: (address: string) => Promise<Uint8Array>;
  /** Returns the members to which messages go over a direct link. See `PeerLink`. */
  readonly directPeers: () => readonly MemberId[];
  /** Returns this member's metrics as text. */
  readonly metrics: () => string;
  readonly expiredLeases: Pick<ExpiredLeases, "expiredAfter">;
  /** Answers a query for this member's timeline of cluster events. Both are JSON. */
  readonly timeline?: { respond(json: string): string } | undefined;
  /** Handles a gateway's request for one part of a large response, and passes the part to `send`. */
  readonly responsePart: (request: ResponsePartRequest, send?: (bytes: Uint8Array) => void) => void;
  /**
   * A second broker connection for the parts of large responses, so that Raft's messages do not wait behind
   * them.
   */
  readonly partsTransport: Transport;
  /** The applied cluster version. New entries are applied under this version or a later one. */
  readonly clusterVersion: () => number;
  /**
   * After a restore, the revision jumps to a higher value. Returns true while this jump is not applied yet.
   * Until then the member serves only logins.
   */
  readonly isRevisionJumpPending: () => boolean;
}

export interface NodeServerOptions {
  readonly memberId: MemberId;
  /** The term that this member knew when it was started. */
  readonly startTerm: Term;
}

/** Receives the requests of gateways, fan-outs and agents. */
export class NodeServer {
  /**
   * An arena that is used only for the data of log entries. An entry in Raft's cache keeps its whole arena
   * chunk from being garbage collected, so other data must not share the chunk.
   */
  readonly #logEntryArena = new ByteArena();
  /** Detects proposals that the broker delivers twice. */
  readonly #deliveries = new DeliveryWindow();
  /** Keeps writes that their clients have abandoned out of the log. */
  readonly #writeFence = new WriteFence();
  /** Chooses the size limit for the gateways' batches of writes. */
  readonly #batchLimit = new BatchLimit();
  readonly statusReports: StatusReportStore;
  /** The reports of fan-outs are stored separately, so that they can't evict those of gateways and agents. */
  readonly #fanoutReports: StatusReportStore;
  /** The reports that record which services exist. They are kept much longer than status reports. */
  readonly #presenceReports: StatusReportStore;
  /** The number of reads that gateways have requested since the start. */
  reads = 0;
  #subscriptions: Subscription[] = [];
  #isOpen = false;

  constructor(
    private readonly options: NodeServerOptions,
    private readonly dependencies: NodeServerDependencies,
  ) {
    this.statusReports = new StatusReportStore(dependencies.clock);
    this.#fanoutReports = new StatusReportStore(dependencies.clock, FANOUT_LIMITS);
    this.#presenceReports = new StatusReportStore(dependencies.clock, PRESENCE_LIMITS);
  }

  storeStatusReport(report: StatusReport): void {
    if (report.kind === "backups") this.dependencies.backupsReported?.(report.json);
    if (report.kind === "presence") this.#presenceReports.put(report);
    else if (report.kind === "fanout") this.#fanoutReports.put(report);
    else this.statusReports.put(report);
  }

  /** Subscribes to status requests. Other requests are served only after {@link open}. */
  openStatus(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscriptions.push(
      transport.subscribe(subjects.node(this.options.memberId, "status"), (message) =>
        this.#handleStatusRequest(message),
      ),
    );
  }

  /** Subscribes to proposals, reads, lease requests and membership changes. */
  open(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    const { memberId } = this.options;
    const { transport, subjects } = this.dependencies;
    this.#subscriptions.push(
      transport.subscribe(subjects.node(memberId, "propose"), (message) => this.#handleProposal(message)),
      transport.subscribe(subjects.node(memberId, "read"), (message) => this.#handleRead(message)),
      transport.subscribe(subjects.node(memberId, "lease"), (message) => this.#handleLeaseRequest(message)),
      transport.subscribe(subjects.node(memberId, "membership"), (message) =>
        this.#handleMembershipRequest(message),
      ),
    );
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#subscriptions = [];
    this.#isOpen = false;
  }

  #handleProposal(message: InboundMessage): void {
    const inProcessProposal = PROPOSALS.unpack(message);
    const request = inProcessProposal
      ? toProposeRequest(inProcessProposal)
      : tryDecode(decodeProposeRequest, message.payload);
    let staleCommands: StaleCommands | undefined = undefined;
    const requester = this.#createRequester(message, "propose", request?.gateway, () => staleCommands);
    if (request === undefined) return requester.respond(encodeMalformedRefusal());
    // The duplicate check must come before any refusal below. If the first delivery is refused, the sender
    // relies on the proposal having no effect. So a second delivery must not be accepted.
    if (!this.#deliveries.recordDelivery(request.gateway, request.sequence)) return;
    // The proposal is for a term from before this member's restart. The member may have led that term, and
    // may have accepted an earlier delivery of the same proposal. So the outcome is unknown.
    if (request.expectedTerm <= this.options.startTerm) return this.#refuse(requester, "restarted");
    const clusterVersion = this.dependencies.clusterVersion();
    // A leader must first raise the cluster version and apply a pending revision jump. The gateway retries
    // the batch.
    if (isOldVersion(clusterVersion) || this.dependencies.isRevisionJumpPending())
      return this.#refuse(requester, "configuration-pending");
    // A batch that the cluster version doesn't support usually comes from a gateway with a newer build than
    // some member. That member could not apply the entry.
    if (!canAllMembersApply(request.batch, clusterVersion))
      return requester.respond(encodeMalformedRefusal());
    staleCommands = this.#findStaleCommands(request);
    const { batch, traces } = staleCommands
      ? withoutStaleCommands(request, stalePositionFilter(request.stamps!, staleCommands))
      : request;
    if (staleCommands !== undefined && batch.length === 0) {
      requester.span?.end("stale");
      return requester.respond(encodeResults([]));
    }
    this.dependencies.raft.tell({
      kind: "propose",
      expectedTerm: request.expectedTerm,
      data:
        traces !== undefined
          ? withTraces(batch, traces)
          : retainPayload({ payload: batch, isLasting: message.isLasting }, this.#logEntryArena),
      requester: {
        respond: requester.respond,
        span: requester.span,
        answerAs: request.answerAs,
        leavesUnread: request.leavesUnread,
      },
    });
  }

  /**
   * Finds the commands that must be dropped from a proposal, because their client has abandoned them or they
   * arrive out of order. Each of the `stamps` holds the sequence number of one client message.
   */
  #findStaleCommands({ gateway, stamps }: ProposeRequest): StaleCommands | undefined {
    let staleStampIndexes: number[] | undefined;
    stamps?.forEach((stamp, index) => {
      const isInOrder = stamp.after === 0 || this.#deliveries.has(gateway, stamp.after);
      // If a client's message was split and an earlier part is missing, the remaining parts must not enter
      // the log. So the whole message is treated as abandoned.
      const isAdmitted = this.#writeFence.admits(isInOrder ? stamp : { ...stamp, givenUp: stamp.sequence });
      if (!isInOrder || !isAdmitted) (staleStampIndexes ??= []).push(index);
    });
    return staleStampIndexes && { generation: this.#writeFence.generation, stamps: staleStampIndexes };
  }

  #refuse(requester: Requester, reason: "restarted" | "configuration-pending"): void {
    const { term, leader } = this.dependencies.status();
    requester.span?.end(reason);
    requester.respond(encodeRefusalResponse(reason, { term, leader }));
  }

  #handleRead(message: InboundMessage): void {
    const requester = this.#createRequester(message, "read");
    const request = tryDecode(decodeReadRequest, message.payload);
    if (request === undefined) return requester.respond(encodeMalformedRefusal());
    const { serializable, minRevision = 0, part } = request;
    if (part !== undefined) return this.#servePart(part, message.reply);
    if (this.dependencies.isRevisionJumpPending() && request.reads.some(({ kind }) => kind !== "auth"))
      return this.#refuse(requester, "configuration-pending");
    this.reads += request.reads.length;
    this.dependencies.raft.tell({
      kind: "read",
      serializable,
      minRevision,
      request: retainPayload(message),
      requester,
    });
  }

  #servePart(part: ResponsePartRequest, reply: string | undefined): void {
    const { responsePart, partsTransport } = this.dependencies;
    if (reply === undefined) responsePart(part);
    else responsePart(part, (bytes) => partsTransport.publish(reply, bytes, { lasting: true }));
  }

  #handleLeaseRequest(message: InboundMessage): void {
    const requester = this.#createRequester(message, "lease");
    const request = tryDecode(decodeLeaseRequest, message.payload);
    if (request === undefined) return requester.respond(encodeMalformedRefusal());
    if (this.dependencies.isRevisionJumpPending()) return this.#refuse(requester, "configuration-pending");
    const { queries, answerAs } = request;
    if (queries.length === 0) return requester.respond(encodeResults([]));
    this.dependencies.lessor.handle({
      kind: "query",
      queries,
      requester: { ...requester, answerAs },
    });
  }

  #handleMembershipRequest(message: InboundMessage): void {
    const requester: Requester = { respond: this.#createResponder(message), span: undefined };
    const request = tryDecode(decodeMembershipChangeRequest, message.payload);
    if (request === undefined) return requester.respond(encodeMalformedRefusal());
    if (request.operation.kind === "site")
      return void this.dependencies.handleSiteRequest(request.operation).then(requester.respond);
    if (request.operation.kind === "witness")
      return void this.dependencies.handleWitnessRequest(request.operation.address).then(requester.respond);
    if (request.operation.kind === "move-leader") this.dependencies.leaderChosen?.(request.operation.to);
    this.dependencies.raft.tell({ kind: "membership", request, requester });
  }

  #handleStatusRequest(message: InboundMessage): void {
    const { transport, status, directPeers } = this.dependencies;
    const { payload, reply } = message;
    const packedQuery = NODE_QUERIES.unpack(message);
    const response = this.#respondToQuery(
      packedQuery ?? tryDecode(decodeNodeQuery, payload) ?? { kind: "status" },
    );
    if (reply === undefined) return;
    const nodeStatus = status();
    const statusResponse = { directPeers: directPeers().map(wireId), witness: nodeStatus.witness ?? null };
    const fullStatus: NodeStatus = { statusResponse, ...nodeStatus };
    if (packedQuery?.kind === "status") publishPayload(transport, reply, NODE_STATUSES.pack(fullStatus));
    else transport.publish(reply, encodeNodeQueryResponse(fullStatus, response));
  }

  #respondToQuery(query: NodeQuery): NodeQueryResult {
    const { metrics, timeline, backupMemory, expiredLeases } = this.dependencies;
    const collectReports = (): StatusReportWithAge[] => [
      ...(guardTelemetry("metrics", () => [this.#machineReport()]) ?? []),
      ...this.statusReports.all(),
      ...this.#fanoutReports.all(),
    ];
    switch (query.kind) {
      case "status":
        return {};
      case "notes":
        return { notes: [...collectReports(), ...this.#presenceReports.all()] };
      case "metrics":
        return { metrics: metrics(), notes: collectReports() };
      case "timeline":
        return { timeline: timeline?.respond(query.query) };
      case "backups":
        return { backups: backupMemory?.(query.query) };
      case "expired-leases":
        return { expired: expiredLeases.expiredAfter(query.after) };
      case "leave-note":
        this.storeStatusReport(query.note);
        return {};
    }
  }

  #machineReport(): StatusReportWithAge {
    return { sender: "", kind: "machine", json: JSON.stringify(this.dependencies.machine()), ageMs: 0 };
  }

  #createRequester(
    message: InboundMessage,
    requestKind: "propose" | "read" | "lease",
    gatewayId?: bigint,
    getStaleCommands?: () => StaleCommands | undefined,
  ): Requester {
    const span = startRequestSpan(this.dependencies.tracer, requestKind, message.headers);
    const requestWaitTimes = new RequestWaits(
      requestKind === "propose" ? "write" : "read",
      span,
      this.dependencies,
    );
    const clientWithQueuedRequests = readBacklogClient(message.headers);
    if (gatewayId !== undefined && clientWithQueuedRequests !== undefined)
      this.#batchLimit.recordBacklog(gatewayId, clientWithQueuedRequests, this.dependencies.clock.now());
    const createResponseHeaders = (): Headers | undefined => {
      if (gatewayId === undefined) return requestWaitTimes.headers;
      const batchLimitHeaders = this.#proposalHeaders(gatewayId, requestWaitTimes);
      const staleCommands = getStaleCommands?.();
      return staleCommands === undefined
        ? batchLimitHeaders
        : { ...batchLimitHeaders, ...staleHeaders(staleCommands) };
    };
    return { respond: this.#createResponder(message, createResponseHeaders), span: requestWaitTimes };
  }

  /**
   * Returns the headers for the response to a proposal. They tell the gateway if its batches must be smaller.
   */
  #proposalHeaders(gatewayId: bigint, { headers, appliedAfterMs }: RequestWaits): Headers | undefined {
    if (appliedAfterMs !== undefined) this.#batchLimit.recordLatency(appliedAfterMs);
    const batchCostLimit = this.#batchLimit.costLimitFor(gatewayId, this.dependencies.clock.now());
    return batchCostLimit < BATCH_COST.max ? { ...headers, ...batchCostHeaders(batchCostLimit) } : headers;
  }

  #createResponder(
    { reply }: InboundMessage,
    createHeaders?: () => Headers | undefined,
  ): Requester["respond"] {
    const { transport } = this.dependencies;
    return (bytes) => {
      if (reply !== undefined) transport.publish(reply, bytes, { lasting: true, headers: createHeaders?.() });
    };
  }
}

function encodeMalformedRefusal(): Uint8Array {
  return encodeRefusalResponse("malformed", { term: 0 as Term, leader: undefined });
}

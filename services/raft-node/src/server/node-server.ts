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
  isApplicable,
  stalePositionFilter,
  staleHeaders,
  withoutCommands,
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
  readonly waits: WaitHistograms;
  readonly machine: () => StatusReports["machine"];
  readonly status: () => NodeStatus;
  /** Gets each status of the active backup agent. */
  readonly backupsReported?: ((json: string) => void) | undefined;
  /** Answers a `BackupMemoryQuery` with a `MemberBackupMemory`, both in JSON. */
  readonly backupMemory?: ((query: string) => string) | undefined;
  /** Called before a `move-leader` is carried out. */
  readonly leaderChosen?: (member: MemberId) => void;
  /** Performs a site switch or a failover, and returns the response. */
  readonly handleSiteRequest: (request: SiteChangeRequest) => Promise<Uint8Array>;
  /** Sets or removes the witness, and returns the response. */
  readonly handleWitnessRequest: (address: string) => Promise<Uint8Array>;
  /** Returns the members to which messages go over a direct link. See `PeerLink`. */
  readonly directPeers: () => readonly MemberId[];
  /** Returns this member's metrics as text. */
  readonly metrics: () => string;
  readonly expiredLeases: Pick<ExpiredLeases, "after">;
  readonly timeline?: { respond(json: string): string } | undefined;
  /** Returns a part of a large response of this member. */
  readonly responsePart: (request: ResponsePartRequest, send?: (bytes: Uint8Array) => void) => void;
  /** Sends the parts of large responses, so that Raft's messages do not wait behind them. */
  readonly partsTransport: Transport;
  /** The applied cluster version. New entries are applied under this version or a later one. */
  readonly clusterVersion: () => number;
  /**
   * Whether a revision jump is pending: the applied state still has the revisions from before a restore. The
   * member then serves only logins.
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
   * Memory for the data of log entries only. An entry in Raft's cache keeps its whole chunk alive, so the
   * chunk must hold no other data.
   */
  readonly #entryMemory = new ByteArena();
  readonly #deliveries = new DeliveryWindow();
  readonly #writeFence = new WriteFence();
  readonly #batchLimit = new BatchLimit();
  readonly statusReports: StatusReportStore;
  /** The reports of fan-outs are stored separately, so that they can't evict those of gateways and agents. */
  readonly #fanoutReports: StatusReportStore;
  readonly #presenceReports: StatusReportStore;
  /** Reads that were requested since the start. */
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

  /** Answers only status requests from now on. */
  openStatus(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscriptions.push(
      transport.subscribe(subjects.node(this.options.memberId, "status"), (message) => this.#status(message)),
    );
  }

  /** Answers all other requests as well. */
  open(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    const { memberId } = this.options;
    const { transport, subjects } = this.dependencies;
    this.#subscriptions.push(
      transport.subscribe(subjects.node(memberId, "propose"), (message) => this.#propose(message)),
      transport.subscribe(subjects.node(memberId, "read"), (message) => this.#read(message)),
      transport.subscribe(subjects.node(memberId, "lease"), (message) => this.#lease(message)),
      transport.subscribe(subjects.node(memberId, "membership"), (message) => this.#membership(message)),
    );
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#subscriptions = [];
    this.#isOpen = false;
  }

  #propose(message: InboundMessage): void {
    const proposal = PROPOSALS.unpack(message);
    const request = proposal ? toProposeRequest(proposal) : tryDecode(decodeProposeRequest, message.payload);
    let stale: StaleCommands | undefined = undefined;
    const requester = this.#requester(message, "propose", request?.gateway, () => stale);
    if (request === undefined) return requester.respond(malformed());
    // This must be the first check. The sender of a refused request has been told, so a repeated delivery of
    // it must not be accepted.
    if (!this.#deliveries.recordDelivery(request.gateway, request.sequence)) return;
    // The broker may have delivered this request before the restart, when this member led that term. So its
    // outcome is unknown.
    if (request.expectedTerm <= this.options.startTerm) return this.#refuse(requester, "restarted");
    const clusterVersion = this.dependencies.clusterVersion();
    // A leader raises the version and the revision first. The gateway repeats the batch.
    if (isOldVersion(clusterVersion) || this.dependencies.isRevisionJumpPending())
      return this.#refuse(requester, "configuration-pending");
    // Usually the gateway runs a newer build than some member. That member could not apply the entry.
    if (!isApplicable(request.batch, clusterVersion)) return requester.respond(malformed());
    stale = this.#findStaleCommands(request);
    const { batch, traces } = stale
      ? withoutCommands(request, stalePositionFilter(request.stamps!, stale))
      : request;
    if (stale !== undefined && batch.length === 0) {
      requester.span?.end("stale");
      return requester.respond(encodeResults([]));
    }
    this.dependencies.raft.tell({
      kind: "propose",
      expectedTerm: request.expectedTerm,
      data:
        traces !== undefined
          ? withTraces(batch, traces)
          : retainPayload({ payload: batch, isLasting: message.isLasting }, this.#entryMemory),
      requester: {
        respond: requester.respond,
        span: requester.span,
        answerAs: request.answerAs,
        leavesUnread: request.leavesUnread,
      },
    });
  }

  #findStaleCommands({ gateway, stamps }: ProposeRequest): StaleCommands | undefined {
    let stale: number[] | undefined;
    stamps?.forEach((stamp, index) => {
      const isInOrder = stamp.after === 0 || this.#deliveries.has(gateway, stamp.after);
      // The other parts of the message must not enter the log without this one, so the whole message counts
      // as abandoned.
      const isAdmitted = this.#writeFence.admits(isInOrder ? stamp : { ...stamp, givenUp: stamp.sequence });
      if (!isInOrder || !isAdmitted) (stale ??= []).push(index);
    });
    return stale && { generation: this.#writeFence.generation, stamps: stale };
  }

  #refuse(requester: Requester, reason: "restarted" | "configuration-pending"): void {
    const { term, leader } = this.dependencies.status();
    requester.span?.end(reason);
    requester.respond(encodeRefusalResponse(reason, { term, leader }));
  }

  #read(message: InboundMessage): void {
    const requester = this.#requester(message, "read");
    const request = tryDecode(decodeReadRequest, message.payload);
    if (request === undefined) return requester.respond(malformed());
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

  #lease(message: InboundMessage): void {
    const requester = this.#requester(message, "lease");
    const request = tryDecode(decodeLeaseRequest, message.payload);
    if (request === undefined) return requester.respond(malformed());
    if (this.dependencies.isRevisionJumpPending()) return this.#refuse(requester, "configuration-pending");
    const { queries, answerAs } = request;
    if (queries.length === 0) return requester.respond(encodeResults([]));
    this.dependencies.lessor.handle({
      kind: "query",
      queries,
      requester: { ...requester, answerAs },
    });
  }

  #membership(message: InboundMessage): void {
    const requester: Requester = { respond: this.#createResponder(message), span: undefined };
    const request = tryDecode(decodeMembershipChangeRequest, message.payload);
    if (request === undefined) return requester.respond(malformed());
    if (request.operation.kind === "site")
      return void this.dependencies.handleSiteRequest(request.operation).then(requester.respond);
    if (request.operation.kind === "witness")
      return void this.dependencies.handleWitnessRequest(request.operation.address).then(requester.respond);
    if (request.operation.kind === "move-leader") this.dependencies.leaderChosen?.(request.operation.to);
    this.dependencies.raft.tell({ kind: "membership", request, requester });
  }

  #status(message: InboundMessage): void {
    const { transport, status, directPeers } = this.dependencies;
    const { payload, reply } = message;
    const packed = NODE_QUERIES.unpack(message);
    const response = this.#respondToQuery(
      packed ?? tryDecode(decodeNodeQuery, payload) ?? { kind: "status" },
    );
    if (reply === undefined) return;
    const nodeStatus = status();
    const statusResponse = { directPeers: directPeers().map(wireId), witness: nodeStatus.witness ?? null };
    const fullStatus: NodeStatus = { statusResponse, ...nodeStatus };
    if (packed?.kind === "status") publishPayload(transport, reply, NODE_STATUSES.pack(fullStatus));
    else transport.publish(reply, encodeNodeQueryResponse(fullStatus, response));
  }

  #respondToQuery(query: NodeQuery): NodeQueryResult {
    const { metrics, timeline, backupMemory, expiredLeases } = this.dependencies;
    const reports = (): StatusReportWithAge[] => [
      ...(guardTelemetry("metrics", () => [this.#machineReport()]) ?? []),
      ...this.statusReports.all(),
      ...this.#fanoutReports.all(),
    ];
    switch (query.kind) {
      case "status":
        return {};
      case "notes":
        return { notes: [...reports(), ...this.#presenceReports.all()] };
      case "metrics":
        return { metrics: metrics(), notes: reports() };
      case "timeline":
        return { timeline: timeline?.respond(query.query) };
      case "backups":
        return { backups: backupMemory?.(query.query) };
      case "expired-leases":
        return { expired: expiredLeases.after(query.after) };
      case "leave-note":
        this.storeStatusReport(query.note);
        return {};
    }
  }

  #machineReport(): StatusReportWithAge {
    return { sender: "", kind: "machine", json: JSON.stringify(this.dependencies.machine()), ageMs: 0 };
  }

  #requester(
    message: InboundMessage,
    name: "propose" | "read" | "lease",
    gateway?: bigint,
    staleCommands?: () => StaleCommands | undefined,
  ): Requester {
    const span = startRequestSpan(this.dependencies.tracer, name, message.headers);
    const waits = new RequestWaits(name === "propose" ? "write" : "read", span, this.dependencies);
    const client = readBacklogClient(message.headers);
    if (gateway !== undefined && client !== undefined)
      this.#batchLimit.recordBacklog(gateway, client, this.dependencies.clock.now());
    const headers = (): Headers | undefined => {
      if (gateway === undefined) return waits.headers;
      const batchLimitHeaders = this.#proposalHeaders(gateway, waits);
      const stale = staleCommands?.();
      return stale === undefined ? batchLimitHeaders : { ...batchLimitHeaders, ...staleHeaders(stale) };
    };
    return { respond: this.#createResponder(message, headers), span: waits };
  }

  /**
   * Returns the headers for the response to a proposal. They tell the gateway if its batches must be smaller.
   */
  #proposalHeaders(gateway: bigint, { headers, appliedAfterMs }: RequestWaits): Headers | undefined {
    if (appliedAfterMs !== undefined) this.#batchLimit.recordLatency(appliedAfterMs);
    const cost = this.#batchLimit.costFor(gateway, this.dependencies.clock.now());
    return cost < BATCH_COST.max ? { ...headers, ...batchCostHeaders(cost) } : headers;
  }

  #createResponder({ reply }: InboundMessage, headers?: () => Headers | undefined): Requester["respond"] {
    const { transport } = this.dependencies;
    return (bytes) => {
      if (reply !== undefined) transport.publish(reply, bytes, { lasting: true, headers: headers?.() });
    };
  }
}

function malformed(): Uint8Array {
  return encodeRefusalResponse("malformed", { term: 0 as Term, leader: undefined });
}

import { encodeAuth, INITIAL_AUTH_STATE } from "@quorate/auth";
import { etcdserverpb, quorate } from "@quorate/protocol";
import type { Headers, Transport } from "@quorate/transport";
import {
  readBacklogClient,
  decodeCommandBatch,
  decodeLeaseRequest,
  decodeMaintenanceRequest,
  decodeMembershipChangeRequest,
  decodeProposeRequest,
  decodeReadRequest,
  encodeResponsePart,
  encodeLeaderNotice,
  encodeNodeResponse,
  PART_BYTES,
  type ResponsePartRequest,
  type LeaseQuery,
  type MaintenanceRequest,
  type MembershipChangeRequest,
  type NodeResponse,
  type NodeStatus,
  type RawCommand,
  type RawRead,
  type RefusalReason,
  type Subjects,
  decodeRawCommandBatch,
  type RespondAs,
  encodeNodeQueryResponse,
} from "@quorate/wire";
import type { MemberId, Term } from "../src/routing/leader-view";

export interface RecordedProposal {
  readonly expectedTerm: number;
  readonly sequence: number;
  readonly gateway: bigint;
  readonly answerAs: RespondAs;
  readonly leavesUnread?: boolean | undefined;
  readonly commands: readonly RawCommand[];
  readonly traceparent: string | undefined;
}

export interface RecordedRead {
  readonly serializable: boolean;
  readonly reads: readonly RawRead[];
  readonly length?: "long" | "steps" | undefined;
  readonly inParts?: boolean | undefined;
}

export interface RecordedLeaseRequest {
  readonly queries: readonly LeaseQuery[];
}

/** Returns the node's response to a request; `undefined`: it does not answer. */
export type ProposalScript = (proposal: RecordedProposal) => NodeResponse | undefined;
export type MembershipScript = (request: MembershipChangeRequest) => NodeResponse | undefined;
export type LeaseScript = (request: RecordedLeaseRequest) => NodeResponse | undefined;
export type ReadScript = (read: RecordedRead) => NodeResponse | undefined;
export type MaintenanceScript = (request: MaintenanceRequest) => NodeResponse | undefined;

export interface ScriptedNodeOptions {
  readonly member: MemberId;
  /** All members, for its status. Default: itself. */
  readonly members?: readonly MemberId[];
}

const NO_USERS = quorate.internal.v1.AuthState.encode({
  header: {},
  state: encodeAuth(INITIAL_AUTH_STATE),
}).finish();

/**
 * A raft-node for specs of gateways. It responds on a node's subjects as its scripts say, and records the
 * requests.
 */
export class ScriptedNode {
  readonly proposals: RecordedProposal[] = [];
  readonly reads: RecordedRead[] = [];
  readonly leaseRequests: RecordedLeaseRequest[] = [];
  readonly maintenanceRequests: MaintenanceRequest[] = [];
  readonly membershipRequests: MembershipChangeRequest[] = [];
  /** The leadership that the node reports. */
  term = 1 as Term;
  leader: MemberId | undefined;
  propose: ProposalScript = ({ commands }) => acceptAll(commands.length);
  read: ReadScript = ({ reads }) => ({
    kind: "results",
    results: reads.map(({ kind }, index) => ({
      ok: true,
      bytes: kind === "auth" ? NO_USERS : responseAt(2 + index),
    })),
  });
  lease: LeaseScript = ({ queries }) => acceptAll(queries.length);
  maintenance: MaintenanceScript = () => acceptAll(1);
  membership: MembershipScript = () => acceptAll(1);
  /** The parts of large responses after their headers, by the ids of the responses. */
  readonly largeResponses = new Map<bigint, Uint8Array>();
  /** The bytes of the parts that it has sent. */
  sentPartBytes = 0;
  /** The backlog that each proposal has reported. `proposalHeaders` are the headers of the responses. */
  readonly backlogs: (string | undefined)[] = [];
  proposalHeaders: Headers | undefined;
  /** False: requests for the status get no response. */
  respondsToStatus = true;
  /** The active alarms in its status. */
  alarms: NodeStatus["alarms"] = [];
  unsafeOptions: readonly string[] = [];
  statusResponse: NodeStatus["statusResponse"];
  metrics = "";
  /** Replaces fields of its status. */
  statusFields: Partial<NodeStatus> = {};

  constructor(
    readonly options: ScriptedNodeOptions,
    private readonly dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  ) {
    const { transport, subjects } = dependencies;
    const { member } = options;
    const respond = (reply: string | undefined, payload: Uint8Array | undefined, headers?: Headers): void => {
      if (reply !== undefined && payload !== undefined) transport.publish(reply, payload, { headers });
    };
    transport.subscribe(subjects.leader, ({ payload }) => {
      if (payload.length === 0) this.announce();
    });
    transport.subscribe(subjects.node(member, "propose"), ({ payload, reply, headers }) => {
      const { batch, ...request } = decodeProposeRequest(new Uint8Array(payload));
      decodeCommandBatch(batch);
      const commands = decodeRawCommandBatch(batch);
      const { answerAs } = request;
      const proposal = { ...request, answerAs, commands, traceparent: headers?.["traceparent"] };
      this.proposals.push(proposal);
      const scripted = this.propose(proposal);
      this.backlogs.push(readBacklogClient(headers));
      respond(reply, scripted && encodeNodeResponse(scripted), this.proposalHeaders);
    });
    transport.subscribe(subjects.node(member, "read"), ({ payload, reply }) => {
      const read = decodeReadRequest(new Uint8Array(payload));
      if (read.part !== undefined)
        return reply === undefined ? undefined : respond(reply, this.#encodePart(read.part));
      this.reads.push(read);
      const scripted = this.read(read);
      respond(reply, scripted && encodeNodeResponse(scripted));
    });
    transport.subscribe(subjects.node(member, "lease"), ({ payload, reply }) => {
      const request = decodeLeaseRequest(new Uint8Array(payload));
      this.leaseRequests.push(request);
      const scripted = this.lease(request);
      respond(reply, scripted && encodeNodeResponse(scripted));
    });
    transport.subscribe(subjects.node(member, "maintenance"), ({ payload, reply }) => {
      const request = decodeMaintenanceRequest(new Uint8Array(payload));
      this.maintenanceRequests.push(request);
      const scripted = this.maintenance(request);
      respond(reply, scripted && encodeNodeResponse(scripted));
    });
    transport.subscribe(subjects.node(member, "membership"), ({ payload, reply }) => {
      const request = decodeMembershipChangeRequest(new Uint8Array(payload));
      this.membershipRequests.push(request);
      const scripted = this.membership(request);
      respond(reply, scripted && encodeNodeResponse(scripted));
    });
    transport.subscribe(subjects.node(member, "status"), ({ reply }) => {
      if (this.respondsToStatus)
        respond(reply, encodeNodeQueryResponse(this.status(), { metrics: this.metrics }));
    });
  }

  /** Publishes its leader notice. */
  announce(reconnects = 0): void {
    const { transport, subjects } = this.dependencies;
    const { term, leader } = this;
    transport.publish(
      subjects.leader,
      encodeLeaderNotice({
        sender: this.options.member,
        term,
        leader,
        member: undefined,
        reconnects,
        leaderLostAfterMs: 0,
      }),
    );
  }

  #encodePart({ response, index, isSizeOnly }: ResponsePartRequest): Uint8Array {
    const largeResponse = this.largeResponses.get(response) ?? new Uint8Array(0);
    const content = largeResponse.subarray(
      index * PART_BYTES,
      isSizeOnly === true ? 0 : (index + 1) * PART_BYTES,
    );
    this.sentPartBytes += content.length;
    return encodeResponsePart({ totalBytes: largeResponse.length, content });
  }

  async disconnect(): Promise<void> {
    await this.dependencies.transport[Symbol.asyncDispose]();
  }

  leads(term: number): void {
    this.follows(this.options.member, term);
  }

  follows(leader: MemberId | undefined, term: number): void {
    this.term = term as Term;
    this.leader = leader;
    this.announce();
  }

  status(): NodeStatus {
    const { member, members } = this.options;
    return {
      clusterId: 0xc1n,
      memberId: member,
      term: this.term,
      leader: this.leader,
      lastIndex: 12,
      commitIndex: 11,
      appliedIndex: 10,
      revision: 7,
      compactRevision: -1,
      dbSizeBytes: 4096,
      storedBytes: 1024,
      quotaBytes: 1 << 30,
      alarms: this.alarms,
      effectHash: 0,
      members: (members ?? [member]).map((id) => ({
        id,
        name: `member-${id}`,
        peerUrls: [`nats://${id}`],
        clientUrls: [`http://10.0.0.${id}:2379`],
        role: "voter",
      })),
      version: "0.1.0",
      clusterVersion: 1,
      incarnation: 1,
      unsafeOptions: this.unsafeOptions,
      statusResponse: this.statusResponse,
      ...this.statusFields,
    } as unknown as NodeStatus;
  }
}

/**
 * Returns a node response with a distinct result for each command: a PutResponse with the revision `first`,
 * `first` + 1, …
 */
export function acceptAll(count: number, first = 2): NodeResponse {
  const results = Array.from({ length: count }, (_, index) => ({
    ok: true as const,
    bytes: responseAt(first + index),
  }));
  return { kind: "results", results };
}

/**
 * Returns the response to a delete that returns `count` values of 1 MiB. The values are a large response with
 * the id 7.
 */
export function largeDeletion(node: ScriptedNode, count: number): NodeResponse {
  const { DeleteRangeResponse } = etcdserverpb;
  const prevKvs = Array.from({ length: count }, (_, index) => ({
    key: Buffer.from(`${index}`),
    value: Buffer.alloc(1024 * 1024, index),
  }));
  node.largeResponses.set(7n, DeleteRangeResponse.encode({ deleted: count, prevKvs }).finish());
  const bytes = DeleteRangeResponse.encode({ header: { revision: 9 } }).finish();
  return { kind: "results", results: [{ ok: true, bytes, large: 7n }] };
}

export function responseAt(revision: number): Uint8Array {
  return etcdserverpb.PutResponse.encode({ header: { revision } }).finish();
}

export function refuse(reason: RefusalReason, term: number, leader: MemberId | undefined): NodeResponse {
  return { kind: "refused", refusal: { reason, term: term as Term, leader } };
}

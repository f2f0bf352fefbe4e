import { VirtualTime } from "@quorate/base";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { AppliedPosition, Command, LeaseChange } from "@quorate/state-machine";
import { NO_TRACER } from "@quorate/telemetry";
import { decodeCommandBatch, decodeNodeResponse, type LeaseQuery, type NodeResponse } from "@quorate/wire";
import { LeaseKeeper } from "../src/leases/lease-keeper";
import type { ApplierMessage } from "../src/messages/applier-messages";
import type { RaftMessage } from "../src/messages/raft-messages";

type Confirm = Extract<RaftMessage, { kind: "confirm" }>;
type Propose = Extract<RaftMessage, { kind: "propose" }>;

/** Defaults of the bench: the leader's term, its id, and the only lease. */
export const TERM = 5 as Term;
export const SELF = 1n as MemberId;
export const LEASE = 7n as LeaseId;
export const TTL_MS = 10_000;

/** A test bench for the lessor of a member. The spec plays Raft and the applier. */
export class LessorBench {
  readonly time = new VirtualTime();
  isAuthEnabled = false;
  readonly confirms: Confirm[] = [];
  readonly proposals: Propose[] = [];
  readonly applierMessages: ApplierMessage[] = [];
  readonly lessor: LeaseKeeper;
  #index = 10;

  constructor(lossIndex = 0) {
    this.lessor = new LeaseKeeper(
      { clusterId: 1n, memberId: SELF, electionTimeoutMs: 1000, lossIndex },
      {
        raft: {
          tell: (message) => {
            if (message.kind === "confirm") this.confirms.push(message);
            else if (message.kind === "propose") this.proposals.push(message);
          },
        },
        applier: { tell: (message) => void this.applierMessages.push(message) },
        clock: this.time,
        tracer: NO_TRACER,
        position: this.position,
        isAuthEnabled: () => this.isAuthEnabled,
      },
    );
  }

  get position(): AppliedPosition {
    const revision = 3 as Revision;
    return { index: this.#index, term: TERM, revision, compactRevision: -1 as Revision, effectHash: 0 };
  }

  /** Starts a leadership with these leases. */
  lead(leases: readonly Partial<LeaseRecord>[] = [{}], term = TERM): this {
    this.leadership("leader", term, true);
    this.lessor.handle({ kind: "lease-list", term, leases: leases.map(leaseRecord) });
    return this;
  }

  leadership(role: "leader" | "follower", term: Term, established: boolean): void {
    const leadership = { role, term, leader: role === "leader" ? SELF : undefined, established };
    this.lessor.handle({ kind: "leadership", leadership, commit: 10 as LogIndex });
  }

  query(...queries: LeaseQuery[]): { response: NodeResponse | undefined } {
    const received: { response: NodeResponse | undefined } = { response: undefined };
    const respond = (response: Uint8Array): void => void (received.response = decodeNodeResponse(response));
    this.lessor.handle({ kind: "query", queries, requester: { respond, span: undefined } });
    return received;
  }

  /** Confirms the last heartbeat round. `fail` ends it without a quorum instead. */
  confirm(index = this.#index): void {
    this.confirms.at(-1)!.settled(index as LogIndex);
  }

  fail(): void {
    this.confirms.at(-1)!.settled(undefined);
  }

  apply(...changes: LeaseChange[]): void {
    this.#index += 1;
    this.lessor.handle({ kind: "applied", position: this.position, changes });
  }

  tick(): void {
    this.lessor.handle({ kind: "tick" });
  }

  get proposed(): Command[] {
    return this.proposals.flatMap(({ data }) => decodeCommandBatch(data));
  }
}

function leaseRecord(fields: Partial<LeaseRecord>): LeaseRecord {
  return { id: LEASE, ttlSeconds: TTL_MS / 1000, sequence: 4, remainingSeconds: 0, ...fields };
}

/**
 * Returns the response to a renewal: the TTL in seconds, or the reason of a refusal. `undefined`: no response
 * yet.
 */
export function ttlOf({ response }: { response: NodeResponse | undefined }): number | string | undefined {
  if (response === undefined) return undefined;
  if (response.kind === "refused") return response.refusal.reason;
  const [result] = response.results;
  return result!.ok ? Number(etcdserverpb.LeaseKeepAliveResponse.decode(result!.bytes).TTL) : "failed";
}

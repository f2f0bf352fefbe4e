import type { LogIndex, MemberId, Message, Role, Term, RaftInput, RaftStatus } from "@quorate/raft";
import {
  decodeNodeResponse,
  encodeCommandBatch,
  type RespondAs,
  type MembershipChangeRequest,
  type RawCommand,
} from "@quorate/wire";
import type { AppliedPosition, MembershipChange, StoreCondition } from "@quorate/state-machine";
import type { RequestSteps } from "../meters/request-span";
import type {
  ResponsePartsReport,
  ApplierReport,
  FeedReport,
  MaintenanceReport,
  ResponseFailedReport,
} from "./applier-messages";
import type { ScrubReport, LogWriterReport } from "./log-writer-messages";

export type RaftMessage =
  | { readonly kind: "tick" }
  | {
      readonly kind: "peer";
      readonly from: MemberId;
      readonly incarnation: number;
      readonly messages: readonly Message[];
    }
  | { readonly kind: "unreachable"; readonly member: MemberId }
  /** The `LeaderLossDetector` has found that the leader of `term` is gone. */
  | { readonly kind: "leader-lost"; readonly leader: MemberId; readonly term: Term }
  /** This member must start an election. */
  | { readonly kind: "campaign"; readonly term: Term }
  | Extract<RaftInput, { kind: "witness-answered" | "member-stops" }>
  /**
   * A proposal. `data` becomes the payload of a log entry, so it must not share memory with the receive
   * buffer.
   */
  | {
      readonly kind: "propose";
      /**
       * If set, the proposal is accepted even if too many entries wait to be applied. That is needed for a
       * proposal that unblocks the applier, such as the report of an entry that fails to apply.
       */
      readonly bypassesBacklogLimit?: true;
      readonly expectedTerm: Term;
      readonly data: Uint8Array;
      readonly requester: Requester;
    }
  /** `request` is an encoded ReadRequest. It must not share memory with the receive buffer. */
  | {
      readonly kind: "read";
      readonly serializable: boolean;
      /** A serializable read needs a state with at least this revision. */
      readonly minRevision?: number;
      readonly request: Uint8Array;
      readonly requester: Requester;
    }
  /**
   * Asks a quorum to confirm that this member leads `term`, in a round that begins after this message.
   * `settled` gets the read index. It gets `undefined` if this member does not lead the term, or the
   * leadership ended first.
   */
  | {
      readonly kind: "confirm";
      readonly term: Term;
      readonly settled: (index: LogIndex | undefined) => void;
    }
  /** A change of the membership, or a transfer of the leadership. */
  | { readonly kind: "membership"; readonly request: MembershipChangeRequest; readonly requester: Requester }
  /** Proposes a higher cluster version. Sent on the leader, once every member can apply that version. */
  | { readonly kind: "raise-cluster-version"; readonly version: number }
  /**
   * Transfers the leadership if this member leads and another member can take over. `settled` is called at
   * the end in any case.
   */
  | { readonly kind: "hand-over"; readonly to?: MemberId; readonly settled: () => void }
  /**
   * Another member has applied an entry that this member can't apply. This member must fetch a snapshot of
   * the other member's state.
   */
  | { readonly kind: "snapshot-wanted" }
  | Exclude<LogWriterReport, ScrubReport>
  | Exclude<
      ApplierReport,
      | ResponseFailedReport
      | ResponsePartsReport
      | FeedReport
      | FetcherReport
      | MaintenanceReport
      | ScrubReport
      | { kind: "together" | "apply-failed" | "apply-retried" | "requests-voided" }
    >
  | { readonly kind: "snapshot-failed"; readonly transfer: number };

/**
 * The applier's reports about snapshot and backup chunks. They go to the components that transfer the chunks,
 * and not to the Raft loop.
 */
export type FetcherReport = Extract<
  ApplierReport,
  { kind: "snapshot-chunk" | "backup-chunk" | "snapshot-written" | "snapshot-rejected" }
>;

export interface LeadershipChange {
  readonly role: Role;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  /** True on a leader once an entry of its own term is committed. */
  readonly established: boolean;
}

/**
 * The sender of a request. `respond` is called at most once, and never if this member doesn't learn the
 * outcome.
 */
export interface Requester {
  readonly respond: (bytes: Uint8Array) => void;
  /** Is told of each step of the request, for tracing and latency metrics. */
  readonly span: RequestSteps | undefined;
  /** The member id to put into the header of the response. */
  readonly answerAs?: RespondAs;
  /**
   * True if the gateway is short of memory. Large responses then stay at this member, and the gateway fetches
   * them later. See `ProposeRequest`.
   */
  readonly leavesUnread?: boolean | undefined;
}

/** Builds a proposal for commands that originate in this member itself, not in a client. */
export function ownProposal(
  term: Term,
  commands: readonly RawCommand[],
  respond: Requester["respond"],
  span?: RequestSteps,
): Extract<RaftMessage, { kind: "propose" }> {
  return {
    kind: "propose",
    expectedTerm: term,
    data: encodeCommandBatch(commands),
    requester: { respond, span },
  };
}

/**
 * The term and leader that this member knows. They are part of a refusal, so that the gateway can find the
 * leader.
 */
export interface LeadershipView {
  readonly term: Term;
  readonly leader: MemberId | undefined;
}

/** The part of a member's status that the Raft loop knows. */
export interface NodeView {
  readonly raft: RaftStatus;
  /** How far the log is applied: index, term and revision. */
  readonly position: AppliedPosition;
  readonly databaseBytes: number;
  /** The store's size, alarms and authentication state. */
  readonly condition: StoreCondition;
}

/**
 * Builds the message with which this member itself proposes a membership change. `onOutcome` is called at
 * most once, and never if this member doesn't learn the outcome.
 */
export function ownMembershipChange(
  change: MembershipChange,
  onOutcome: (isApplied: boolean, response: Uint8Array) => void,
): RaftMessage {
  const respond = (bytes: Uint8Array): void => {
    const nodeResponse = decodeNodeResponse(bytes);
    onOutcome(nodeResponse.kind === "results" && nodeResponse.results[0]?.ok === true, bytes);
  };
  const request = {
    operation: { kind: "change", request: { changeId: 0n, change } },
    skipHealthCheck: false,
  } as const;
  return { kind: "membership", request, requester: { respond, span: undefined } };
}

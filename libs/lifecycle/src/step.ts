import type { Lineage } from "@quorate/lineage";
import type { Note, RefusalReason, WaitReason } from "./advice";
import type { Network, Question, UnfinishedWork } from "./facts";
import type { Identity, MemberRecord } from "./record";

/** What a starting member does next. Each step may be repeated, so the next start goes on where a killed one has ended. */
export type Step =
  | { readonly kind: "ask"; readonly question: Question }
  | { readonly kind: "finish"; readonly work: UnfinishedWork }
  | { readonly kind: "connect"; readonly network: Network }
  /** `note` is logged once the record is on disk. */
  | { readonly kind: "write"; readonly record: MemberRecord; readonly note?: Note | undefined }
  | { readonly kind: "quarantine"; readonly part: QuarantinedPart; readonly note: Note }
  | { readonly kind: "take-over"; readonly identity: Identity; readonly gaveUpPreferredName: boolean }
  | Wait
  | Refusal
  | Run;

/**
 * A *quarantine* moves data to another directory, and deletes nothing. It takes the applied state, all data of the raft-node, or the whole
 * member with its identity.
 */
export type QuarantinedPart = "state" | "data" | "member";

/** The responses of other members are forgotten after a wait, and asked for again. */
export interface Wait {
  readonly kind: "wait";
  /** `undefined`: nothing is logged. */
  readonly reason?: WaitReason | undefined;
  /** Default: a moment. */
  readonly ms?: number;
}

/** The process ends, because only a person can help. */
export interface Refusal {
  readonly kind: "refuse";
  readonly reason: RefusalReason;
  /** Is written before the end. */
  readonly record?: MemberRecord;
}

/** The member may open its data and vote. If its record says that it is fenced, `RivalClusterMonitor` keeps its Raft stopped. */
export interface Run {
  readonly kind: "run";
  readonly identity: Identity;
  readonly lineage: Lineage;
  /** "force": the data become those of a new cluster first. */
  readonly data: "create" | "open" | "force";
  readonly warnings: readonly Note[];
}

export function ask(question: Question): Step {
  return { kind: "ask", question };
}

export function write(record: MemberRecord, note?: Note): Step {
  return { kind: "write", record, note };
}

export function wait(reason?: WaitReason): Wait {
  return { kind: "wait", reason };
}

export function refuse(reason: RefusalReason): Refusal {
  return { kind: "refuse", reason };
}

import type { Lineage } from "@quorate/lineage";
import type { StartWarning, RefusalReason, WaitReason } from "./advice";
import type { BrokerNetwork, HostQuery, UnfinishedWork } from "./inputs";
import type { Identity, MemberRecord } from "./record";

/**
 * What a starting member does next. Each step is idempotent, so the next start resumes where a killed one has
 * ended.
 */
export type Step =
  | { readonly kind: "ask"; readonly query: HostQuery }
  | { readonly kind: "finish"; readonly work: UnfinishedWork }
  | { readonly kind: "connect"; readonly network: BrokerNetwork }
  /** Writes the member record. `warning` is logged once the record is on disk. */
  | { readonly kind: "write"; readonly record: MemberRecord; readonly warning?: StartWarning | undefined }
  | { readonly kind: "quarantine"; readonly part: QuarantinedPart; readonly warning: StartWarning }
  | { readonly kind: "take-over"; readonly identity: Identity; readonly gaveUpPreferredName: boolean }
  | Wait
  | Refusal
  | Run;

/**
 * What a *quarantine* moves to another directory (it deletes nothing). "state" is the applied state only.
 * "data" is all data of the raft-node. "member" is all data plus the member's stored identity.
 */
export type QuarantinedPart = "state" | "data" | "member";

/**
 * The step that pauses the start. After the pause, the responses from other members are discarded and
 * requested again.
 */
export interface Wait {
  readonly kind: "wait";
  /** The reason to log. If `undefined`, nothing is logged. */
  readonly reason?: WaitReason | undefined;
  /** How long to wait, in milliseconds. The default is a short pause. */
  readonly ms?: number;
}

/** The step that makes the process exit, because only an operator can help. */
export interface Refusal {
  readonly kind: "refuse";
  readonly reason: RefusalReason;
  /** A record to write before the process exits. */
  readonly record?: MemberRecord;
}

/**
 * The step that lets the member open its data and vote. If the member record says that the member must not
 * serve because of a split brain, `RivalClusterMonitor` keeps its Raft stopped.
 */
export interface Run {
  readonly kind: "run";
  readonly identity: Identity;
  readonly lineage: Lineage;
  /**
   * Whether the member creates new data or opens existing data. "force" turns the existing data into a new
   * cluster (`--force-new-cluster`) before opening them.
   */
  readonly data: "create" | "open" | "force";
  readonly warnings: readonly StartWarning[];
}

export function ask(query: HostQuery): Step {
  return { kind: "ask", query };
}

export function write(record: MemberRecord, warning?: StartWarning): Step {
  return { kind: "write", record, warning };
}

export function wait(reason?: WaitReason): Wait {
  return { kind: "wait", reason };
}

export function refuse(reason: RefusalReason): Refusal {
  return { kind: "refuse", reason };
}

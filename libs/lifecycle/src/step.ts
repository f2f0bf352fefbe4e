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
  /** Writes the record. `warning` is logged once the record is on disk. */
  | { readonly kind: "write"; readonly record: MemberRecord; readonly warning?: StartWarning | undefined }
  | { readonly kind: "quarantine"; readonly part: QuarantinedPart; readonly warning: StartWarning }
  | { readonly kind: "take-over"; readonly identity: Identity; readonly gaveUpPreferredName: boolean }
  | Wait
  | Refusal
  | Run;

/**
 * A *quarantine* moves data to another directory, and deletes nothing. It takes the applied state, all data
 * of the raft-node, or the whole member with its identity.
 */
export type QuarantinedPart = "state" | "data" | "member";

/**
 * The step that pauses the start. The responses of other members are dropped after it, and requested again.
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
 * The step that lets the member open its data and vote. If its record says that it is fenced,
 * `RivalClusterMonitor` keeps its Raft stopped.
 */
export interface Run {
  readonly kind: "run";
  readonly identity: Identity;
  readonly lineage: Lineage;
  /** What happens to the data. With "force", they first become the data of a new cluster. */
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

import type { Flags, Network, Question, UnfinishedWork } from "./facts";
import type { Lineage } from "./lineage";
import type { Identity, MemberRecord } from "./record";
import { remedyText, type Remedy } from "./advice/remedy";

/** What a starting member does next. Each step may be repeated, so the next start goes on where a killed one has ended. */
export type Step =
  | { readonly kind: "ask"; readonly question: Question }
  | { readonly kind: "finish"; readonly work: UnfinishedWork }
  | { readonly kind: "connect"; readonly network: Network }
  /** `note` is logged once the record is on disk. */
  | { readonly kind: "write"; readonly record: MemberRecord; readonly note?: string }
  /** Moves the applied state, all data of the raft-node, or the whole member of the folder. Nothing is deleted. */
  | { readonly kind: "set-aside"; readonly part: "state" | "data" | "member"; readonly note: string }
  | { readonly kind: "take-over"; readonly identity: Identity; readonly gaveUpPreferredName: boolean }
  | Wait
  | Refusal
  | Run;

/** The answers of other members are forgotten after a wait, and asked for again. */
export interface Wait {
  readonly kind: "wait";
  /** `undefined`: nothing is logged. */
  readonly text?: string | undefined;
  readonly remedy?: Remedy | undefined;
  /** The wait is usual at first, as for founders, which rarely start at the same moment. */
  readonly isUsual?: boolean;
  /** Default: a moment. */
  readonly ms?: number;
}

/** The process ends, because only a person can help. */
export interface Refusal {
  readonly kind: "refuse";
  readonly code: "member-identity" | "member-claimed" | "fenced" | "join-refused" | "join-unanswered";
  /** Ends with the remedy, if there is one. */
  readonly text: string;
  readonly remedy?: Remedy | undefined;
  /** Is written before the end. */
  readonly record?: MemberRecord;
}

/** The member may open its data and vote. */
export interface Run {
  readonly kind: "run";
  readonly identity: Identity;
  readonly lineage: Lineage;
  /** "force": the data become those of a new cluster first. */
  readonly data: "create" | "open" | "force";
  readonly warnings: readonly string[];
}

export function ask(question: Question): Step {
  return { kind: "ask", question };
}

export function refuse(code: Refusal["code"], text: string, remedy?: Remedy): Refusal {
  return {
    kind: "refuse",
    code,
    text: remedy === undefined ? text : `${text} ${remedyText(remedy)}`,
    remedy,
  };
}

/** Returns the step that connects to `wanted`, unless the process is connected there. */
export function connectTo(wanted: Network, present: Network | undefined): Step | undefined {
  return wanted.brokerCluster === present?.brokerCluster ? undefined : { kind: "connect", network: wanted };
}

/** Returns the flag that names the cluster, for texts. */
export function clusterFlagOf({ isApart }: Flags): string {
  return isApart ? "--cluster" : "--initial-cluster-token";
}

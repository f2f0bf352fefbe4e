/** What the checks know of sites and agents. */
import type { RetentionPolicy } from "@quorate/backup";
import type { KnownBackups } from "@quorate/raft-node";
import type { ClusterTimeline, State } from "./truth";

export interface AgentSettings {
  readonly isContinuous: boolean;
  readonly fullSeconds: number;
  readonly incrementalSeconds: number;
  /** 0: never. */
  readonly verifySeconds: number;
  readonly retention: RetentionPolicy;
}

/** The read-only view of a `Site` that the checks use. */
export interface SiteView {
  readonly name: string;
  readonly timeline: ClusterTimeline;
  readonly timelines: readonly { readonly timeline: ClusterTimeline; readonly at: number }[];
  readonly sentStates: ReadonlyMap<string, State>;
  readonly writeChance: number;
  readonly accessChance: number;
  readonly knownBackups: readonly KnownBackups[];
  readonly reportedBackup: string | undefined;
  readonly clockErrorMs: number;
  readonly partition: object | undefined;
  readonly isServing: boolean;
  date(): number;
}

/** The read-only view of an `AgentProcess` that the checks use. */
export interface AgentView {
  readonly id: string;
  readonly name: string;
  readonly site: SiteView;
  readonly settings: AgentSettings;
  readonly access: { readonly listedAt: number };
}

/** Is notified of what an agent does. `name` is the name of a blob. */
export interface AgentObserver {
  wrote(agent: AgentView, name: string): void;
  refusedWrite(agent: AgentView): void;
  deleting(agent: AgentView, name: string): void;
  logged(agent: AgentView, message: string, fields?: object): void;
}

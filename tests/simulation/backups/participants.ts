/** What the checks know of sites and agents. */
import type { RetentionPolicy } from "@quorate/backup";
import type { KnownBackups } from "@quorate/raft-node";
import type { Life, State } from "./truth";

export interface AgentSettings {
  readonly isContinuous: boolean;
  readonly fullSeconds: number;
  readonly incrementalSeconds: number;
  /** 0: never. */
  readonly verifySeconds: number;
  readonly retention: RetentionPolicy;
}

/** The read-only view of a `Site` that the checks use. */
export interface SiteFacts {
  readonly name: string;
  readonly life: Life;
  readonly lives: readonly { readonly life: Life; readonly at: number }[];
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
export interface AgentFacts {
  readonly id: string;
  readonly name: string;
  readonly site: SiteFacts;
  readonly settings: AgentSettings;
  readonly access: { readonly listedAt: number };
}

/** Is notified of what an agent does. `name` is the name of a blob. */
export interface AgentObserver {
  wrote(agent: AgentFacts, name: string): void;
  refusedWrite(agent: AgentFacts): void;
  deleting(agent: AgentFacts, name: string): void;
  logged(agent: AgentFacts, message: string, fields?: object): void;
}

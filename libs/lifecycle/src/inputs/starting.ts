import type { Ancestor } from "@quorate/lineage";
import type { Flags } from "./flags";
import type { DiskState } from "./disk-state";
import type { BrokerName } from "./messages";
import type { QueryResponses } from "./queries";

/** Everything on which the next step of a starting member depends. */
export interface StartInput {
  readonly flags: Flags;
  readonly directory: DiskState;
  /** The responses to the queries of this round. A missing response has not been requested yet. */
  readonly responses: Partial<QueryResponses>;
  /** The names of all members that this process has seen running, in any round. */
  readonly seenMembers: readonly string[];
  /** The brokers that this process is connected to. */
  readonly network: BrokerNetwork | undefined;
  /** How the last attempt at a takeover from etcd has ended in this process. */
  readonly takeover: TakeoverOutcome | undefined;
  /** Milliseconds since this process began to decide. */
  readonly elapsedMs: number;
  /**
   * Milliseconds since the process connected to `network`. Its broker has seen incoming connections only
   * since then.
   */
  readonly connectedMs: number;
  readonly randomIds: RandomIds;
}

/** The brokers through which a member talks to its peers. */
export interface BrokerNetwork extends BrokerName {
  /** The clusters that this one has replaced. The member's broker names them in its server info. */
  readonly ancestors: readonly Ancestor[];
  /** Peer URLs to dial, in addition to those in the flags. */
  readonly peers: readonly string[];
  /** Peer URLs that must not be dialed, even if the flags name them. */
  readonly blockedUrls?: readonly string[] | undefined;
  /**
   * Set if no address of `--join` answered, but a broker of this cluster dialed this process. That broker may
   * only be looking for a former member that had the same address.
   */
  readonly isFromIncomingConnection?: boolean | undefined;
}

/** How an attempt to take over etcd's data has ended. */
export type TakeoverOutcome =
  | { readonly kind: "done" }
  /**
   * The other members use the cluster name `cluster`, so this one must change to it. `gaveUpPreferredName`:
   * this member's name comes first in the alphabet, but the others did not change to it.
   */
  | { readonly kind: "renamed"; readonly cluster: string; readonly gaveUpPreferredName: boolean };

/** Random ids that a decision may use. The host generates new ones after each change of the record. */
export interface RandomIds {
  readonly directoryId: string;
  readonly memberId: bigint;
  /**
   * Ids for a forced cluster: `renamed` if it gets a new name, and `separated` if it keeps its name, so that
   * its brokers must differ from those of its former members.
   */
  readonly clusterId: { readonly renamed: bigint; readonly separated: bigint };
}

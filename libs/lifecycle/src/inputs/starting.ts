import type { Ancestor } from "@quorate/lineage";
import type { Flags } from "./flags";
import type { DiskState } from "./disk-state";
import type { BrokerName } from "./messages";
import type { QueryResponses } from "./queries";

/** Everything on which the next step of a starting member depends. */
export interface StartInput {
  readonly flags: Flags;
  readonly directory: DiskState;
  /**
   * The host's responses to the queries that the startup logic has made so far. A field is missing if its
   * query has not been made yet.
   */
  readonly responses: Partial<QueryResponses>;
  /** The names of all members that this process has seen running at any time since it started. */
  readonly seenMembers: readonly string[];
  /** The brokers that this process is connected to. */
  readonly network: BrokerNetwork | undefined;
  /** The outcome of this process's last attempt to take over etcd's data, if it has made one. */
  readonly takeover: TakeoverOutcome | undefined;
  /** Milliseconds since this process began its startup decisions. */
  readonly elapsedMs: number;
  /**
   * Milliseconds since the process connected to `network`. Its broker can have noticed incoming connections
   * only during that time.
   */
  readonly connectedMs: number;
  readonly randomIds: RandomIds;
}

/** The brokers through which a member talks to its peers. */
export interface BrokerNetwork extends BrokerName {
  /**
   * The earlier clusters that this cluster has replaced in recoveries. The member's broker announces them in
   * its server info (NATS `INFO`).
   */
  readonly ancestors: readonly Ancestor[];
  /** Peer URLs to dial, in addition to those in the flags. */
  readonly peers: readonly string[];
  /** Peer URLs that must not be dialed, even if the flags name them. */
  readonly blockedUrls?: readonly string[] | undefined;
  /**
   * Set if no address of `--join` answered, and the cluster was found only because one of its brokers dialed
   * this process. That broker may just be looking for a former member that had the same address.
   */
  readonly isFromIncomingConnection?: boolean | undefined;
}

/** How an attempt to take over etcd's data has ended. */
export type TakeoverOutcome =
  | { readonly kind: "done" }
  /**
   * The other members use the cluster name `cluster`, so this member must switch to that name. Normally all
   * members adopt the cluster name that sorts first. `gaveUpPreferredName` marks the exception: this member's
   * cluster name sorted first, but the others did not adopt it.
   */
  | { readonly kind: "renamed"; readonly cluster: string; readonly gaveUpPreferredName: boolean };

/**
 * Random ids for the startup decisions, which have no randomness of their own. The caller generates new ids
 * after each change of the member record.
 */
export interface RandomIds {
  readonly directoryId: string;
  readonly memberId: bigint;
  /**
   * Two candidate ids for the cluster that `--force-new-cluster` creates.
   * - `renamed` is used if the cluster gets a new name.
   * - `separated` is used if the cluster keeps its name. This id gives the brokers a different NATS cluster
   *   name, which keeps the former members away.
   */
  readonly clusterId: { readonly renamed: bigint; readonly separated: bigint };
}

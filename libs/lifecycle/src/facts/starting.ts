import type { Ancestor } from "@quorate/lineage";
import type { Flags } from "./flags";
import type { Folder } from "./folder";
import type { BrokerName } from "./messages";
import type { Answers } from "./questions";

/** Everything on which the next step of a starting member depends. */
export interface Facts {
  readonly flags: Flags;
  readonly folder: Folder;
  /** The responses to the questions of this round. A missing response has not been asked for. */
  readonly heard: Partial<Answers>;
  /** The names of all members that this process has heard running, in any round. */
  readonly met: readonly string[];
  /** The brokers that this process is connected to. */
  readonly network: Network | undefined;
  /** How the last attempt at a takeover from etcd has ended in this process. */
  readonly takeover: TakeoverOutcome | undefined;
  /** Milliseconds since this process began to decide. */
  readonly elapsedMs: number;
  /** Milliseconds since it has connected to `network`. Its broker has heard calls only since then. */
  readonly connectedMs: number;
  readonly drawn: Drawn;
}

/** The brokers through which a member talks to its peers. */
export interface Network extends BrokerName {
  /** The clusters that this one has replaced. The member's broker names them in its greeting. */
  readonly ancestors: readonly Ancestor[];
  /** Peer URLs to call, in addition to those of the flags. */
  readonly peers: readonly string[];
  /** Peer URLs that must not be called, even if the flags name them. */
  readonly avoided?: readonly string[] | undefined;
  /**
   * Set if no address of `--join` answered, but a broker of this cluster called this process. That broker may only be looking for a former
   * member that had the same address.
   */
  readonly hasCalled?: boolean | undefined;
}

export type TakeoverOutcome =
  | { readonly kind: "done" }
  /**
   * The other members use the cluster name `cluster`, so this one must change to it. `gaveUpPreferredName`: this member's name comes first
   * in the alphabet, but the others did not change to it.
   */
  | { readonly kind: "renamed"; readonly cluster: string; readonly gaveUpPreferredName: boolean };

/** Random values. They are drawn anew after each change of the record. */
export interface Drawn {
  readonly directoryId: string;
  readonly memberId: bigint;
  /** Ids for a forced cluster: for one with a new name, and for one whose brokers must differ from those of its former members. */
  readonly clusterId: { readonly renamed: bigint; readonly separated: bigint };
}

import type { Configuration, MemberId } from "@quorate/raft";
import type { StateMachineOptions } from "@quorate/state-machine";
import type { DirectLinkProvider } from "@quorate/transport";
import type { BackgroundWorkOptions } from "../../services/raft-node/src/apply/background-work";
import type { QuotaOptions } from "../../services/raft-node/src/space/space-alarm";
import type { AutoCompaction } from "../../services/raft-node/src/space/auto-compaction";
import type { Placement } from "../../services/raft-node/src/sites/placements";
import type { WitnessAccess } from "../../services/raft-node/src/witness/node-witness";
import type { RaftNode, RaftNodeDependencies, RaftNodeOptions } from "../../services/raft-node/src/raft-node";
import type { SimulatedStart } from "./simulated-start";
import type { ThreadSpeed } from "./simulated-thread";
import type { SmallLimits } from "./small-limits";

/** The options and dependencies that a host adds to a simulated raft-node. */
export interface Wiring {
  readonly options: Partial<RaftNodeOptions>;
  readonly dependencies: Partial<RaftNodeDependencies>;
}

export interface SimulatedMemberOptions {
  readonly name: string;
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  /** The initial configuration of its log. Empty if the member joins later. */
  readonly configuration: Configuration;
  readonly logSpeed: ThreadSpeed;
  readonly applySpeed: ThreadSpeed;
  /** Small, so that members often need entries that are no longer in memory. */
  readonly cacheBytesMax: number;
  /** Default: as in production. */
  readonly state?: Pick<StateMachineOptions, "cacheBytesMax" | "layout" | "countedRows">;
  readonly autoCompaction: AutoCompaction | undefined;
  /** Small, so that members need snapshots after an outage. */
  readonly logKeepEntries: number;
  readonly logKeepBytesMax: number;
  /** How much the apply thread reads for ranges in one turn. Default: very little. */
  readonly slice?: {
    readonly sliceBytesMax: number;
    readonly largeSliceBytesMax: number;
    readonly sliceRowsMax: number;
  };
  /** Default: no limits. */
  readonly applyMemory?: { readonly applyStepBytes: number; readonly applyResponseBytes: number };
  readonly snapshotChunkBytes: number;
  readonly quota: QuotaOptions;
  /**
   * True if each start chooses between the next build and this one, until this one is found to be too old.
   */
  readonly mixesBuilds: boolean;
  /** How often the leader compares the members' key-values; `undefined` for never. */
  readonly corruptCheckMs?: number;
  /** True if it compares its state with other members before it serves. */
  readonly initialCorruptCheck?: boolean;
  /** If set, the member runs with --auto-heal. */
  readonly healing?: { readonly spareAfterMs: number; readonly replacementsPerHourMax: number };
  /** Default: no site, and the usual priority. */
  readonly placement?: Placement;
  /** Default: no witness. */
  readonly witness?: { readonly address: string; readonly access: WitnessAccess };
  /** Default: so slow that faults hit a compaction or a hash in the middle. */
  readonly background?: BackgroundWorkOptions;
  readonly strictAnchor: boolean;
  /** Default: as in production. */
  readonly limits?: SmallLimits;
  /**
   * True if it only communicates with other members. It serves no clients and doesn't announce its
   * leadership.
   */
  readonly raftOnly?: boolean;
  /** Returns the direct-link layer around each of the member's connections. */
  readonly directLink?: () => DirectLinkProvider;
  /** Returns what a host that runs the real lifecycle adds to each start of the node. */
  readonly wire?: (start: SimulatedStart, node: () => RaftNode) => Wiring;
}

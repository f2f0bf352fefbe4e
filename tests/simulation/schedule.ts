import type { StoreFault } from "./simulated-witness";

/**
 * Selects a member: by a number (modulo the number of started members), or the member that believes to be the
 * leader.
 */
export type Victim = number | "leader";

/**
 * Points between two effects at which a process can end:
 *
 * ```text
 *   log-write   anchor-write | anchor-torn   log-synced          send
 *      | append + sync |   the anchor   | report | ... messages  |  the next one
 *   apply                                   applied
 *      | rows are written                 | report
 * ```
 */
export const BOUNDARIES = [
  "log-write",
  "anchor-write",
  "anchor-torn",
  "log-synced",
  "apply",
  "applied",
  "send",
] as const;
/**
 * The last three are rare, so only scenarios use them: a snapshot is staged, the log was restarted after a
 * snapshot, a leader has applied a joint configuration.
 */
export type Boundary = (typeof BOUNDARIES)[number] | "snapshot-staged" | "snapshot-decided" | "joint";

export type OperatorAction = "add" | "promote" | "remove" | "replace" | "move-leader";
export type Disk = "log" | "state";

/** A fault or another event. Numbers named `pick` are taken modulo the number of choices. */
export type Fault =
  // members
  | {
      readonly kind: "crash";
      readonly victim: Victim;
      readonly powerLoss: boolean;
      /**
       * What the member loses in addition to unsynced data. Nothing is lost while another member has lost
       * data.
       */
      readonly loses: "nothing" | "state" | "log" | "anchor-slot";
      /** The number of synced writes that the log loses, or the anchor slot. */
      readonly pick: number;
    }
  | { readonly kind: "crash-all"; readonly powerLoss: boolean }
  | {
      readonly kind: "crash-at";
      readonly victim: Victim;
      readonly boundary: Boundary;
      /** How often the process passes this point before it ends there. */
      readonly skip: number;
      readonly powerLoss: boolean;
    }
  | { readonly kind: "restart-storm"; readonly victim: Victim; readonly everyMs: number }
  | { readonly kind: "pause"; readonly victim: Victim }
  /** Members of a foreign cluster that use the same member ids. */
  | { readonly kind: "foreign-cluster"; readonly pick: number }
  | { readonly kind: "crash-watching"; readonly pick: number }
  /**
   * Brings a member into a rare state, and partitions the network in the middle of the next change of the
   * voters.
   */
  | {
      readonly kind: "upset";
      readonly victim: Victim;
      readonly state: "held" | "log-lost" | "state-lost";
      /**
       * How many entries of voter changes are written before the one at which the partition begins. A
       * replacement has two.
       */
      readonly skip: number;
      /** Chooses who is cut off together with the victim, and how many writes its log loses. */
      readonly pick: number;
    }
  // disks
  | {
      readonly kind: "sync-error";
      readonly victim: Victim;
      readonly disk: Disk;
      /** True if the failed write is on the disk nevertheless. */
      readonly reaches: boolean;
    }
  | { readonly kind: "disk-full"; readonly victim: Victim }
  | { readonly kind: "slow-sync"; readonly victim: Victim; readonly disk: Disk }
  // clocks
  | { readonly kind: "clock-rate"; readonly victim: Victim; readonly percent: number }
  | { readonly kind: "clock-stall"; readonly victim: Victim }
  // the network
  | { readonly kind: "isolate"; readonly victim: Victim }
  | { readonly kind: "isolate-watching"; readonly pick: number; readonly from: number }
  | { readonly kind: "halves"; readonly left: number }
  | { readonly kind: "bridge"; readonly left: number; readonly victim: Victim }
  | { readonly kind: "ring" }
  | { readonly kind: "one-way"; readonly victim: Victim; readonly deaf: boolean }
  | { readonly kind: "clog"; readonly victim: Victim; readonly way: "in" | "out" | "both" }
  | { readonly kind: "disconnect"; readonly pick: number }
  /** The broker closes the connection of a slow client, which reconnects at once. */
  | { readonly kind: "slow-consumer"; readonly pick: number }
  | { readonly kind: "replay"; readonly from: number; readonly count: number }
  | {
      readonly kind: "network-quality";
      readonly delayMs: number;
      readonly lossChance: number;
      readonly duplicateChance: number;
      readonly reorderChance: number;
      readonly reorderMs: number;
      readonly outliveChance: number;
      readonly interestLagMs: number;
    }
  /** Isolates the leader with all clients. It may lead again right after another leader has failed. */
  | {
      readonly kind: "returning-leader";
      /** True if client requests during the fault are delayed until its end. */
      readonly holdsUp: boolean;
    }
  // brokers
  | { readonly kind: "broker-crash"; readonly broker: number; readonly reconnectMs: number }
  | { readonly kind: "broker-pause"; readonly broker: number }
  | { readonly kind: "route-cut"; readonly broker: number }
  // only with a witness
  | { readonly kind: "store-fault"; readonly fault: StoreFault; readonly pick: number }
  | { readonly kind: "store-emptied" }
  | { readonly kind: "stop"; readonly victim: Victim }
  | {
      readonly kind: "lose-half";
      readonly how: "crash" | "cut" | "cut-with-gateway";
      readonly pick: number;
      /**
       * If set, the half is lost this long after an entry of the next change of the voters or their witness
       * key.
       */
      readonly afterMs?: number;
      /** If set, the operator begins such a change, by moving the witness to this store. */
      readonly address?: string;
    }
  /** An empty address removes the witness. */
  | { readonly kind: "set-witness"; readonly address: string }
  // clients and operators
  | { readonly kind: "join"; readonly caller: string }
  | { readonly kind: "order"; readonly action: OperatorAction; readonly pick: number }
  | { readonly kind: "roll"; readonly pick: number }
  | { readonly kind: "compact"; readonly behind: number };

export type FaultKind = Fault["kind"];
export type FaultOf<K extends FaultKind> = Extract<Fault, { readonly kind: K }>;

/** `atMs`: the start in simulated time. `forMs`: the duration; 0 for an event without an end. */
export type ScheduleItem = Fault & { readonly atMs: number; readonly forMs: number };

/** All external events of a run, ordered by time. Everything else depends on the seed's random streams. */
export type Schedule = readonly ScheduleItem[];

import type { ClusterIdentity, LogEnd } from "@quorate/lineage";
import type { MemberRole } from "@quorate/quorum";
import type { Voter } from "../record";
import type { AdmissionRequest, Verdict } from "./admission";
import type { Corruption } from "./folder";
import type { AskedFounder, BrokerName, Greeting, NoGreeting, Notice, SideReport } from "./messages";

/** A question costs time, so it is asked only when a decision needs its response. That has the same name in {@link Answers}. */
export type Question =
  | {
      readonly about: "greetings";
      readonly urls: readonly string[];
      readonly purpose: GreetingPurpose;
      /** A slow broker at one of these URLs must not pass for an absent one. */
      readonly waitsFor?: readonly string[];
    }
  | { readonly about: "callers" | "notices" | "members" | "voters" | "log" | "backups" | "initialBackup" }
  /** `known`: members to ask in any case. */
  | { readonly about: "reports"; readonly known?: readonly bigint[] }
  | { readonly about: "founders"; readonly self: bigint }
  /** A dry run changes nothing. It is granted if the member would be admitted now. */
  | { readonly about: "admission" | "dryRun"; readonly leader: Notice; readonly request: AdmissionRequest }
  | {
      readonly about: "past";
      readonly self: bigint;
      readonly asked: readonly bigint[];
      readonly clusterIdentity: ClusterIdentity;
    }
  /** `fork`: the entry at which a successor has branched off this cluster. */
  | { readonly about: "ownData"; readonly fromIndex: number | undefined; readonly fork?: LogEnd | undefined }
  | { readonly about: "room"; readonly part: Corruption["part"] };

/**
 * "check" doesn't wait long. "find" waits for all addresses, and "join" for the first member. "start" is a check that also calls this
 * member's own addresses, at which this process doesn't listen yet.
 */
export type GreetingPurpose = "start" | "check" | "find" | "join";

export interface Answers {
  readonly greetings: readonly (Greeting | NoGreeting)[];
  /** The brokers that have called this process lately, and are not connected to it. */
  readonly callers: readonly BrokerName[];
  /** What members of other clusters have said in such calls. It comes with `callers`. */
  readonly sideReports: readonly SideReport[];
  readonly founders: readonly AskedFounder[];
  /** From all members that run on the same brokers, of whatever cluster. */
  readonly notices: readonly Notice[];
  /** The members as a majority confirms them. */
  readonly members: MemberList | "unconfirmed";
  /** The members as each running member has applied them. */
  readonly reports: readonly MemberReport[];
  /**
   * Whether this member has run before. "has-founded": the log doesn't say so, but the initial members have agreed on a directory of it.
   * "unknown": no asked member lists it.
   */
  readonly past: "has-run" | "has-founded" | "never-ran" | "unknown";
  readonly admission: Verdict & { readonly askedId: bigint };
  readonly dryRun: Verdict;
  readonly ownData: OwnData | "unreadable";
  /** The owner and the end of this member's log, which costs much less than `ownData`. `readAt` is in milliseconds since 1970. */
  readonly log:
    | {
        readonly memberId: bigint;
        readonly cluster: string;
        readonly clusterId: bigint;
        readonly last: LogEnd;
        readonly readAt: number;
      }
    | "unreadable";
  /** The voters as this member's own data list them. None if the data can't be read. */
  readonly voters: readonly Voter[];
  /** `hindrance` says why the disk can't take a quarantine and a new copy now. */
  readonly room: { readonly hindrance: string | undefined };
  /** What `--backup-target` has under the name of this cluster. */
  readonly backups: ListedBackups | { readonly kind: "unreadable"; readonly problem: string };
  /** "allowed": `--initial-backup` leaves out no backups in its store but those that the operator has given up. */
  readonly initialBackup: "allowed" | OldInitialBackup;
}

/** Either `newest` is the id of the newest state, or `doubt` says why the backups don't tell that. */
export interface OldInitialBackup {
  readonly kind: "old-initial-backup";
  readonly named: string;
  readonly last: NonNullable<ListedBackups["last"]>;
  readonly newest?: string;
  readonly doubt?: string;
}

/** Times are in milliseconds since 1970. */
export interface ListedBackups {
  readonly kind: "listed";
  /** The latest backup, whether it can be restored or not. `undefined`: there is none. */
  readonly last: { readonly id: string; readonly time: number; readonly timeText: string } | undefined;
  readonly listedAt: number;
}

export interface ListedMember {
  readonly id: bigint;
  readonly name?: string;
  readonly peerUrls: readonly string[];
  /** A member publishes them at its first start. So one that has them has run. */
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

export interface MemberList {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
}

export interface MemberReport extends MemberList {
  readonly memberId: bigint;
  readonly appliedIndex: number;
}

/** The data of a stopped member, with every entry of its log applied. Times are in milliseconds since 1970. */
export interface OwnData {
  readonly last: LogEnd;
  readonly committed: LogEnd;
  readonly revision: number;
  /** No entry from the question's `fromIndex` on has an earlier revision. */
  readonly fromRevision: number | undefined;
  /** The last time at which the member saw an election or a write. */
  readonly ledAt?: number | undefined;
  /** Whether the member is a learner, both at `committed` and at the end of its log. */
  readonly isLearner?: boolean | undefined;
  /** A recovery has made its cluster, and its log has no client's write since. */
  readonly isUnused?: boolean | undefined;
  /** The fork that the question has named. */
  readonly fork?: LogEnd | undefined;
  /** The log certainly lacks the entry at `fork`. */
  readonly lacksFork?: boolean | undefined;
  /** No client's write after `fork` is later than this time. `undefined`: the log has no such write. */
  readonly wroteAt?: number | undefined;
}

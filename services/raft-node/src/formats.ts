import { RECOVERY_FORMAT, RECORD_FORMAT, SUCCESSION_FORMAT } from "@quorate/member-directory";
import {
  CLUSTER_VERSION_MAX,
  MEMBERSHIP_FORMAT,
  STATE_FORMAT,
  UNFINISHED_FORMAT,
} from "@quorate/state-machine";
import { ANCHOR_FORMAT, LOG_FORMAT } from "@quorate/storage";
import { PEER_FORMAT, SNAPSHOT_FORMAT } from "@quorate/wire";
import { NOTE_FORMAT, WITNESS_FORMAT } from "@quorate/witness";
import { VOTERS_FORMAT } from "./disaster/expected-voters";
import { SOURCES_FORMAT } from "./disaster/known-sources";
import { LOG_TIMES_FORMAT } from "./lifecycle/log-times";
import { TIMELINE_FORMAT } from "./timeline/timeline-file";

/**
 * The newest format of everything that this build stores or sends to other builds. Each number is defined
 * beside its codec.
 *
 * A running member writes only these formats. Older ones stay readable for ever, through the directory
 * `migrations/` of each library. If a build finds a newer one on disk, it changes nothing and ends with
 * `EXIT.unsupportedVersion`. So a store must be marked with a new format before its first row in this format
 * is written, or in the same batch.
 *
 * A new field that the last release can ignore needs no new format. A change in the effects of an entry needs
 * a new cluster version instead.
 *
 * A raft-node reads no backups and no exports. Their formats are in `manifest.ts` of libs/backup and
 * `export-format.ts` of the command line. Small JSON files that only their own reader needs have format 1,
 * beside their schema.
 */
export const FORMATS = {
  /** Rows of `raft/`. The row "identity" holds the format. */
  log: LOG_FORMAT,
  /** Rows of `state/`. The row "format" of `meta` holds the format. */
  state: STATE_FORMAT,
  /**
   * The same row, while an entry is written in steps. After a crash at that time, only a build that can undo
   * the steps opens the state.
   */
  unfinishedState: UNFINISHED_FORMAT,
  /**
   * The row "membership" of `meta`. It has this format only while a revision jump is pending, and format 2
   * otherwise.
   */
  membership: MEMBERSHIP_FORMAT,
  /** The file `anchor`. Each of its two slots holds its format. */
  anchor: ANCHOR_FORMAT,
  /** Chunks of a snapshot. The last one holds the format, which is checked before anything is installed. */
  snapshot: SNAPSHOT_FORMAT,
  /** Messages between members. Each holds its format. */
  peers: PEER_FORMAT,
  /** The file `lifecycle.json`, with the member's identity and its cluster's lineage. */
  lifecycle: RECORD_FORMAT,
  /**
   * The file `timeline.json`. A build that finds a newer format starts without it, and gets the timeline from
   * the other members.
   */
  timeline: TIMELINE_FORMAT,
  /**
   * `prepared/` of a takeover, which `quorate member` writes: the file `prepared.json` holds the format, also
   * for the rows "loading" of the state beside it. etcd still has these data, so a build converts them again
   * if it finds another format.
   */
  prepared: 1,
  /**
   * The marker that a takeover writes into etcd's `member/snap/db`. Its text stands for the format, so a new
   * format needs another text.
   */
  staleMark: 1,
  /**
   * The file `member/keep-revisions` of a directory that `etcdutl` has restored. It is empty, and only its
   * presence counts.
   */
  keepRevisions: 1,
  /** The files `recovery.json` and `recovered.json`, which `quorate recover` writes. */
  recovery: RECOVERY_FORMAT,
  /** The file `succession.json`: a recovery intent of `quorate recover` that is not carried out yet. */
  succession: SUCCESSION_FORMAT,
  /**
   * The file `sources.json`, which says where the backups are, and which ones each target has had (`seen`).
   */
  sources: SOURCES_FORMAT,
  /** The file `recovery.voters.json`, with the number of voters that a recovered cluster waits for. */
  expectedVoters: VOTERS_FORMAT,
  /**
   * The file `log-times.json`, with the end of the log at the last starts, and those starts themselves
   * (`starts`).
   */
  logTimes: LOG_TIMES_FORMAT,
  /** An object of the witness, outside the data directory. One of another format counts as missing. */
  witness: WITNESS_FORMAT,
  /** A voter's progress note beside that object. One of another format is ignored. */
  witnessNote: NOTE_FORMAT,
  /** The rules for applying entries. Replicated: see `cluster-version.ts` of the state machine. */
  clusterVersion: CLUSTER_VERSION_MAX,
} as const;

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
import { EXPECTED_VOTERS_FORMAT } from "./disaster/expected-voters";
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
  /** The format of the Raft log in the directory `raft/`. The row "identity" stores the number. */
  log: LOG_FORMAT,
  /**
   * The format of the applied state in the directory `state/`. The row "format" of the column `meta` stores
   * the number.
   */
  state: STATE_FORMAT,
  /**
   * The format of the applied state while a large entry is being written in several steps. After a crash at
   * that time, only a build that can undo the steps opens the state.
   */
  unfinishedState: UNFINISHED_FORMAT,
  /**
   * The format of the row "membership" in the column `meta`. The row has this format only while a restored or
   * recovered cluster has yet to jump to a higher revision. Otherwise the row has format 2.
   */
  membership: MEMBERSHIP_FORMAT,
  /**
   * The format of the file `anchor`, which records the term, the vote and the end of the log. Each of the
   * file's two slots stores the number.
   */
  anchor: ANCHOR_FORMAT,
  /**
   * The format of snapshot chunks. The last chunk carries the number, which is checked before anything is
   * installed.
   */
  snapshot: SNAPSHOT_FORMAT,
  /** The format of messages between members. Each message carries the number. */
  peers: PEER_FORMAT,
  /**
   * The format of the file `lifecycle.json`, which holds the member's identity and its cluster's lineage (the
   * clusters that it replaces).
   */
  lifecycle: RECORD_FORMAT,
  /**
   * The format of the file `timeline.json`. A build that finds a newer format ignores the file, and gets its
   * content from the other members.
   */
  timeline: TIMELINE_FORMAT,
  /**
   * The format of the directory `prepared/`. During a takeover, `quorate member` converts etcd's data into
   * this directory. The file `prepared.json` stores the format number. The number also covers the "loading"
   * rows in the converted state. If a build finds another format, it converts the data again, because etcd
   * still has the originals.
   */
  prepared: 1,
  /**
   * The format of the marker that a takeover from etcd writes into etcd's `member/snap/db`. The marker has no
   * format field, so a new format needs a different marker text.
   */
  staleMark: 1,
  /**
   * The file `member/keep-revisions` of a directory that `etcdutl` has restored. It is empty, and only its
   * presence counts.
   */
  keepRevisions: 1,
  /** The files `recovery.json` and `recovered.json`, which `quorate recover` writes. */
  recovery: RECOVERY_FORMAT,
  /**
   * The format of the file `succession.json`. The file describes a recovery that `quorate recover` has
   * requested, until that recovery is carried out.
   */
  succession: SUCCESSION_FORMAT,
  /**
   * The format of the file `sources.json`, which says where the backups are, and which backups each target
   * has had.
   */
  sources: SOURCES_FORMAT,
  /** The file `recovery.voters.json`, with the number of voters that a recovered cluster waits for. */
  expectedVoters: EXPECTED_VOTERS_FORMAT,
  /**
   * The format of the file `log-times.json`, which lists the member's recent starts and where the log ended
   * at each start.
   */
  logTimes: LOG_TIMES_FORMAT,
  /**
   * The format of the witness's tie-breaker object, which is stored outside the data directory. An object of
   * another format counts as missing.
   */
  witness: WITNESS_FORMAT,
  /**
   * The format of a voter's progress note (its last committed entry) in the witness store. A note of another
   * format is ignored.
   */
  witnessNote: NOTE_FORMAT,
  /**
   * The version of the rules for applying entries. The cluster version is replicated through the log: see
   * `cluster-version.ts` of the state machine.
   */
  clusterVersion: CLUSTER_VERSION_MAX,
} as const;

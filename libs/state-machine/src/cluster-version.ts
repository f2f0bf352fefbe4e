/*
 * The cluster version is part of the replicated membership. It decides by which rules entries are applied, and changes at one place
 * in the log. So members of different builds apply the same entries in the same way.
 *
 * The effects of an entry under an earlier version must never change. New behaviour raises `CLUSTER_VERSION_MAX`, and gets a name
 * in `SINCE`. The code checks `membership.clusterVersion >= SINCE.name` where the behaviour begins.
 *
 * New behaviour is a new command, a new field that changes how a command is applied, a new error, and everything else that changes
 * the effect hash.
 */

/** Every cluster begins with this version. */
export const CLUSTER_VERSION_FIRST = 1;

/** The highest version that this build can apply. */
export const CLUSTER_VERSION_MAX = 12;

/** A cluster without a standby, a witness or a recovery rises only to this version, so that its members can still go back to an earlier release. */
export const CLUSTER_VERSION_USUAL = 9;

/** A member works only beside builds that can apply at least this version. Stored data may have any version. */
export const PEER_VERSION_MIN = 6;

/** The cluster version with which each behaviour begins. */
export const SINCE = {
  /** Members also publish the highest cluster version that they can apply. */
  publishedVersions: 2,
  /** An alarm CORRUPT refuses changes only if no majority of sound members is left. Before, every such alarm did. */
  corruptByMember: 2,
  /**
   * Members report entries that they can't apply. These reports are needed while the log is stuck, so they are written
   * under every version.
   */
  applyReports: 3,
  /** Large values are not in rows of `latest`: state format 2. */
  separateValues: 3,
  /** A write is refused if its answer would exceed the limit of clients. Before, it was done and the answer was lost. */
  answerLimit: 3,
  /** No change is made after the last revision. Before, several changes got that revision. */
  lastRevision: 3,
  /** Users and roles, and callers of commands. */
  auth: 4,
  /** Large values are only in their event rows: state format 3. */
  valuesInEvents: 5,
  /** The Raft log is in two columns: log format 2. No entry has another effect. */
  logInTwoColumns: 6,
  /** The key of tokens can be set while authentication is on. */
  tokenKey: 7,
  /** Small values of updated keys are only in their event rows, too: state format 4. */
  updatesInEvents: 8,
  /** Quotas of prefixes and users. */
  quotas: 9,
  /** The steps of healing in the membership. */
  healing: 9,
  /** Entries carry the trace contexts of sampled writes. No entry has another effect. */
  traces: 9,
  /** Sites and standbys in the membership, with switches and failovers. */
  standbys: 10,
  /** The witness and its objects in the membership. */
  witness: 11,
  /** The entry of a recovery in place, which raises the version itself. */
  recovery: 12,
} as const;

/**
 * Only a newer build can apply this entry or read this store. Skipping it would make this replica differ from the others, so the
 * member must stop without writing anything.
 */
export class UnsupportedVersionError extends Error {
  override readonly name = "UnsupportedVersionError";
  readonly code = "unsupported-version";
}

/** @throws {UnsupportedVersionError} This build can't apply entries under that version. */
export function assertApplicable(clusterVersion: number, clusterVersionMax: number): void {
  if (clusterVersion <= clusterVersionMax) return;
  throw new UnsupportedVersionError(
    `The cluster is at version ${clusterVersion}, and this build applies entries up to version ${clusterVersionMax}. ` +
      "Nothing was changed. Start the newer build that the other members run",
  );
}

/** @throws {UnsupportedVersionError} A newer build wrote `subject` in a format that this one can't read. */
export function assertKnownFormat(subject: string, format: number, formatMax: number): void {
  if (format <= formatMax) return;
  throw new UnsupportedVersionError(
    `A newer build wrote ${subject} in format ${format}; this one reads up to format ${formatMax}. Nothing was changed. ` +
      "Start the build that wrote it, or a newer one",
  );
}

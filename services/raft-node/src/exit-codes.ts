/**
 * The exit codes of the process, for supervisors and operators. Exit code 2 means bad options. The other
 * codes follow sysexits.h where it has a matching code.
 */
export const EXIT = {
  /**
   * A listen address is in use or doesn't exist, or the audit log can't be written. While the machine boots,
   * such a problem is often temporary.
   */
  cannotListen: 64,
  /** No broker answered in time, or a broker refused the login. */
  brokerUnavailable: 69,
  /**
   * A write or sync failed, a thread died, or an unforeseen error ended the startup. The next start reads the
   * state from the disk again.
   */
  storageFailed: 70,
  /** A bug broke a rule on which the safety of the replica depends. */
  invariantBroken: 71,
  /**
   * The data directory belongs to another member, is corrupt, or can't be opened. A restart does not help.
   */
  dataDirectory: 73,
  /**
   * The data are corrupt, and the member has fenced itself (it neither votes nor serves). The member does not
   * start until an operator has acted.
   */
  fenced: 74,
  /** Another process uses this member's id or directory. */
  alreadyRunning: 75,
  /**
   * The broker denies a permission that the member needs, rejects the member's credentials, or has unsuitable
   * settings. An operator must correct that.
   */
  brokerDenied: 76,
  /** The cluster has removed this member for good. */
  memberRemoved: 77,
  /** The cluster or the data have a newer version than this build knows. Nothing was changed. */
  unsupportedVersion: 78,
} as const;

/*
 * The cluster version is part of the replicated membership. It decides by which rules entries are applied, and changes at one position
 * in the log. So members of different builds apply the same entries in the same way.
 *
 * The effects of an entry under an earlier version must never change. New behaviour raises `CLUSTER_VERSION_MAX`, and the code compares
 * `membership.clusterVersion` with that version where the behaviour begins. The rules of the versions below 12 are in `migrations/`.
 *
 * New behaviour is a new command, a new field that changes how a command is applied, a new error, and everything else that changes
 * the effect hash.
 */

/** The highest version that this build can apply. */
export const CLUSTER_VERSION_MAX = 12;

/**
 * Thrown when only a newer build can apply an entry or read a store. Skipping the entry would make this
 * replica differ from the others, so the member must stop without writing anything.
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

/** @throws {UnsupportedVersionError} A newer build wrote the data in a format that this one can't read. */
export function assertKnownFormat(dataDescription: string, format: number, formatMax: number): void {
  if (format <= formatMax) return;
  throw new UnsupportedVersionError(
    `A newer build wrote ${dataDescription} in format ${format}; this one reads up to format ${formatMax}. Nothing was changed. ` +
      "Start the build that wrote it, or a newer one",
  );
}

import { DecodeError } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import { UnsupportedVersionError, type Command, type CommittedEntry } from "@quorate/state-machine";
import { decodeCommandBatch, decodeMembershipEntry } from "@quorate/wire";

/**
 * Decodes a log entry for the state machine. An entry that can't be decoded has no effect, and its proposer
 * gets an empty list of results. Every member treats such an entry alike, because all members have the same
 * bytes.
 *
 * @throws {UnsupportedVersionError} Only newer builds know the kind of the entry.
 */
export function decodeCommittedEntry(entry: Entry): CommittedEntry {
  return { index: entry.index, term: entry.term, commands: decodeCommands(entry) };
}

/**
 * Returns a copy of the entry in which some requests are replaced by no-ops (voided). `voidedPositions` holds
 * their indexes in `entry.commands`.
 */
export function withVoidedRequests(
  entry: CommittedEntry,
  voidedPositions: ReadonlySet<number>,
): CommittedEntry {
  if (voidedPositions.size === 0) return entry;
  const { index, commands } = entry;
  return {
    ...entry,
    commands: commands.map((command, position) =>
      voidedPositions.has(position) ? { kind: "voided", request: { index } } : command,
    ),
  };
}

function decodeCommands(entry: Entry): readonly Command[] {
  try {
    switch (entry.type) {
      case "command":
        return decodeCommandBatch(entry.data);
      case "configuration":
        return [{ kind: "membership", request: decodeMembershipEntry(entry.data) }];
      case "empty":
        return [];
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    if (!error.unknownKind) return [];
    throw new UnsupportedVersionError(
      `Entry ${entry.index} can only be applied by a newer build (${error.message}). Nothing was changed. Start the newer ` +
        "build that the other members run",
    );
  }
}

import { join } from "node:path";
import { LOG_DIRECTORY } from "@quorate/member-directory";
import type { LogIndex } from "@quorate/raft";
import type { Membership, StateMachine } from "@quorate/state-machine";
import type { LogIdentity } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { openAppliedState } from "../disk/open-applied-state";

/** Reads a stopped member's identity and its member list from its databases. */
export async function readIdentityFromDatabases(
  dataDir: string,
): Promise<{ readonly identity: LogIdentity } & Pick<Membership, "members" | "configuration">> {
  await using log = await RocksLogStorage.open({ directory: join(dataDir, LOG_DIRECTORY) });
  const { identity, compacted } = log.start;
  const { membership } = await inspectState(dataDir, compacted.index);
  return { identity, members: membership.members, configuration: membership.configuration };
}

/**
 * Reads the applied position, membership and auth state of a stopped member.
 *
 * @param compactedIndex The last index that was compacted out of the log. See {@link openAppliedState}.
 */
export async function inspectState(
  dataDir: string,
  compactedIndex: LogIndex,
): Promise<Pick<StateMachine, "position" | "membership" | "auth">> {
  const state = await openAppliedState(dataDir, compactedIndex);
  await using _storage = state.storage;
  const { position, membership, auth } = state.stateMachine;
  return { position, membership, auth };
}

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
 * Reads the applied position, membership and auth state of a stopped member. For `compacted`, see
 * {@link openAppliedState}.
 */
export async function inspectState(
  dataDir: string,
  compacted: LogIndex,
): Promise<Pick<StateMachine, "position" | "membership" | "auth">> {
  const state = await openAppliedState(dataDir, compacted);
  await using _storage = state.storage;
  const { position, membership, auth } = state.stateMachine;
  return { position, membership, auth };
}

import { join } from "node:path";
import type { Membership } from "@quorate/state-machine";
import type { LogIdentity } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { openAppliedState } from "../disk/open-applied-state";
import { LOG_DIRECTORY } from "../log/log-end";

/** Reads from the databases of a stopped member who it is, and which members it knows. */
export async function storedIdentityOf(
  dataDir: string,
): Promise<{ readonly identity: LogIdentity; readonly members: Membership["members"] }> {
  await using log = await RocksLogStorage.open({ directory: join(dataDir, LOG_DIRECTORY) });
  const { identity, compacted } = log.start;
  const state = await openAppliedState(dataDir, compacted.index);
  await using _storage = state.storage;
  return { identity, members: state.stateMachine.membership.members };
}

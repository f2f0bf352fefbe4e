import { join } from "node:path";
import type { Configuration, LogIndex, Term } from "@quorate/raft";
import { SlottedAnchor, type LogIdentity } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { AnchorFile } from "../../log/anchor-file";
import { ANCHOR_FILE, LOG_DIRECTORY } from "../../log/log-end";

export interface LogBehindState {
  readonly identity: LogIdentity;
  readonly configuration: Configuration;
  /** The position of the state. */
  readonly at: { readonly term: number; readonly index: number };
  /** The first value of the log's hash chain. */
  readonly seed: number;
}

/** Creates the log of a member whose state is in `directory` already. The log begins behind the state, as after a snapshot. */
export async function createLogBehindState(
  directory: string,
  { identity, configuration, at, seed }: LogBehindState,
): Promise<void> {
  const { clusterId, memberId } = identity;
  const last = { term: at.term as Term, index: at.index as LogIndex };
  await using log = await RocksLogStorage.create(
    { directory: join(directory, LOG_DIRECTORY) },
    { identity, configuration },
  );
  log.append([
    {
      restart: { snapshot: { ...last, chain: seed, configuration }, keepsEntries: false },
      truncateFrom: undefined,
      entries: [],
      hardState: { term: last.term, vote: undefined, commit: last.index },
    },
  ]);
  using anchor = SlottedAnchor.open(new AnchorFile(join(directory, ANCHOR_FILE)));
  const { incarnation } = log.start;
  anchor.write({ clusterId, memberId, incarnation, term: last.term, vote: undefined, last, chain: seed });
  log.markAnchored();
}

import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  EmptyLogError,
  SlottedAnchor,
  StorageCorruptionError,
  StorageIdentityError,
  type LogIdentity,
} from "@quorate/storage";
import { checkWal, RocksLogStorage, type RocksLogStorageOptions } from "@quorate/storage-rocksdb";
import type { Configuration } from "@quorate/raft";
import { systemClock } from "@quorate/base";
import { AnchorFile, ANCHOR_FILE, LOG_DIRECTORY } from "@quorate/member-directory";
import { LogWriterActor, type LogWriterOptions } from "../log/log-writer-actor";
import { AnchorWriter, type AnchorWriterOptions } from "../log/anchor-writer";
import { ThreadMeters } from "../meters/thread-meters";
import { lookUpAnchor } from "../log/log-end";
import { LOG_WRITER_CODECS, type OpenedLog } from "./log-writer-port";
import { runThread } from "./thread-main";

/** The start data of the log writer thread. */
export interface LogWriterThreadData {
  /** The member's data directory. It contains the log in `raft/`, and the anchor file. */
  readonly directory: string;
  /** Set if the member is new. The log is then created with these values, and must not exist yet. */
  readonly create: { readonly identity: LogIdentity; readonly configuration: Configuration } | undefined;
  readonly options: LogWriterOptions & AnchorWriterOptions;
  readonly memory: Pick<RocksLogStorageOptions, "cacheBytes" | "memtableBytes">;
  /** The ids that an existing log must have. */
  readonly expected: Pick<LogIdentity, "clusterId" | "memberId">;
  /** The shared memory in which this thread records its metrics. See {@link ThreadMeters.memory}. */
  readonly meters: SharedArrayBuffer;
}

void runThread(LOG_WRITER_CODECS, async (data: LogWriterThreadData, reports) => {
  const {
    directory: dataDir,
    create: newLogContents,
    options,
    expected: expectedIdentity,
    meters,
    memory,
  } = data;
  const directory = join(dataDir, LOG_DIRECTORY);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs in the log writer thread, or before the member starts
  const corruptWal = existsSync(directory) ? checkWal(directory) : [];
  const anchor = SlottedAnchor.open(new AnchorFile(join(dataDir, ANCHOR_FILE)));
  const storage = await (newLogContents === undefined
    ? RocksLogStorage.open({ directory, ...memory }, expectedIdentity).catch((error: unknown) => {
        // The anchor file shows that a member has run here, so an empty log means that data were lost. That
        // can happen to a young log, because all its rows are still in one file.
        if (error instanceof EmptyLogError && anchor.recordAtOpen !== undefined)
          throw new StorageCorruptionError(error.message);
        throw error;
      })
    : RocksLogStorage.create({ directory, ...memory }, newLogContents).catch((error: unknown) => {
        // An earlier attempt at the first start created the log, but ended before the member ran.
        if (error instanceof StorageIdentityError)
          return RocksLogStorage.open({ directory, ...memory }, expectedIdentity);
        throw error;
      }));
  const anchorWriter = new AnchorWriter(options, { anchor, storage, clock: systemClock });
  const openedLog: OpenedLog = { start: storage.start, anchor: lookUpAnchor(anchor, storage), corruptWal };
  return {
    actor: new LogWriterActor(options, {
      storage,
      anchor: anchorWriter,
      reports,
      clock: systemClock,
      meters: new ThreadMeters(meters),
    }),
    started: { ...openedLog },
    close: async () => {
      anchorWriter[Symbol.dispose]();
      await storage[Symbol.asyncDispose]();
    },
  };
});

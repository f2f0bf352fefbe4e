import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import {
  buildInitialLog,
  writeRestoredDatabase,
  type DatabaseReader,
  type RestoreRequest,
} from "@quorate/etcd-data";
import { syncDirectory } from "@quorate/files";
import { KEEP_REVISIONS_FILE } from "@quorate/member";
import { CommandError } from "../terminal/command-error";

/**
 * Writes a data directory in etcd's format, which a Quorate member converts when it starts. A failure leaves
 * no files behind.
 *
 * @throws {CommandError} The directory is not empty.
 * @throws {CorruptDatabaseError}
 */
export async function writeRestoredDirectory(
  {
    dataDir,
    walDir,
    keepRevisions,
  }: { readonly dataDir: string; readonly walDir?: string; readonly keepRevisions?: boolean },
  reader: DatabaseReader,
  request: RestoreRequest,
): Promise<void> {
  if (existsSync(dataDir) && readdirSync(dataDir).length > 0)
    throw new CommandError(`data-dir "${dataDir}" not empty. Choose another --data-dir.`);
  const memberDirectory = resolve(dataDir, "member");
  const walDirectory = resolve(walDir || join(memberDirectory, "wal"));
  for (const path of [walDirectory, `${walDirectory}.tmp`])
    if (existsSync(path)) throw new CommandError(`wal-dir "${path}" exists. Choose another --wal-dir.`);
  const createdDirectories: string[] = [];
  try {
    for (const directory of [join(memberDirectory, "snap"), `${walDirectory}.tmp`]) {
      const topmostCreatedDirectory = mkdirSync(directory, { recursive: true, mode: 0o700 }) ?? directory;
      createdDirectories.push(topmostCreatedDirectory);
      for (
        let createdDirectory = directory;
        createdDirectory !== dirname(topmostCreatedDirectory);
        createdDirectory = dirname(createdDirectory)
      )
        syncDirectory(dirname(createdDirectory));
    }
    if (keepRevisions === true) {
      writeFileSync(join(memberDirectory, KEEP_REVISIONS_FILE), "", { mode: 0o600 });
      syncDirectory(memberDirectory);
    }
    await writeDataFiles(join(memberDirectory, "snap"), walDirectory, reader, request);
  } catch (error) {
    for (const directory of createdDirectories) rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Writes etcd's database file and write-ahead log. The log directory is renamed into place last, so that no
 * member can start from the leftovers of an interrupted restore.
 */
async function writeDataFiles(
  snapDirectory: string,
  walDirectory: string,
  reader: DatabaseReader,
  request: RestoreRequest,
): Promise<void> {
  const { log, snapshot } = buildInitialLog(request);
  const temporaryWalDirectory = `${walDirectory}.tmp`;
  for (const [directory, { name, bytes }] of [
    [snapDirectory, snapshot],
    [temporaryWalDirectory, log],
  ] as const) {
    writeFileSync(join(directory, name), bytes, { mode: 0o600, flush: true });
  }
  await using database = await open(join(snapDirectory, "db"), "wx", 0o600);
  writeRestoredDatabase(reader, request, {
    write(offset, bytes) {
      for (let written = 0; written < bytes.length;)
        written += writeSync(database.fd, bytes, written, bytes.length - written, offset + written);
    },
  });
  await database.sync();
  for (const directory of [snapDirectory, temporaryWalDirectory]) syncDirectory(directory);
  renameSync(temporaryWalDirectory, walDirectory);
  syncDirectory(dirname(walDirectory));
}

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import {
  firstLog,
  writeRestoredDatabase,
  type DatabaseReader,
  type RestoreRequest,
} from "@quorate/etcd-data";
import { syncDirectory } from "@quorate/files";
import { KEEP_REVISIONS_FILE } from "@quorate/member";
import { CommandError } from "../terminal/command-error";

/**
 * Writes a data directory of etcd, which a member takes over at its start. A failure leaves nothing behind.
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
  const member = resolve(dataDir, "member");
  const wal = resolve(walDir || join(member, "wal"));
  for (const path of [wal, `${wal}.tmp`])
    if (existsSync(path)) throw new CommandError(`wal-dir "${path}" exists. Choose another --wal-dir.`);
  const createdDirectories: string[] = [];
  try {
    for (const directory of [join(member, "snap"), `${wal}.tmp`]) {
      const topmost = mkdirSync(directory, { recursive: true, mode: 0o700 }) ?? directory;
      createdDirectories.push(topmost);
      for (let created = directory; created !== dirname(topmost); created = dirname(created))
        syncDirectory(dirname(created));
    }
    if (keepRevisions === true) {
      writeFileSync(join(member, KEEP_REVISIONS_FILE), "", { mode: 0o600 });
      syncDirectory(member);
    }
    await writeDataFiles(join(member, "snap"), wal, reader, request);
  } catch (error) {
    for (const directory of createdDirectories) rmSync(directory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Writes the database and the log. The log appears last, so no member can start from what a killed restore
 * has left.
 */
async function writeDataFiles(
  snap: string,
  wal: string,
  reader: DatabaseReader,
  request: RestoreRequest,
): Promise<void> {
  const { log, snapshot } = firstLog(request);
  const newLog = `${wal}.tmp`;
  for (const [directory, { name, bytes }] of [
    [snap, snapshot],
    [newLog, log],
  ] as const) {
    writeFileSync(join(directory, name), bytes, { mode: 0o600, flush: true });
  }
  await using database = await open(join(snap, "db"), "wx", 0o600);
  writeRestoredDatabase(reader, request, {
    write(offset, bytes) {
      for (let written = 0; written < bytes.length;)
        written += writeSync(database.fd, bytes, written, bytes.length - written, offset + written);
    },
  });
  await database.sync();
  for (const directory of [snap, newLog]) syncDirectory(directory);
  renameSync(newLog, wal);
  syncDirectory(dirname(wal));
}

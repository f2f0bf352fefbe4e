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
import { CommandError } from "../terminal/command-error";

/**
 * Writes a data folder of etcd, which a member takes over at its start. After a failure, `dataDir` is as it was.
 *
 * @throws {CommandError} The folder is not empty.
 * @throws {DamagedDatabaseError}
 */
export async function writeRestoredFolder(
  dataDir: string,
  reader: DatabaseReader,
  request: RestoreRequest,
): Promise<void> {
  if (existsSync(dataDir) && readdirSync(dataDir).length > 0)
    throw new CommandError(`data-dir "${dataDir}" not empty. Choose another --data-dir.`);
  const member = resolve(dataDir, "member");
  const topmost = mkdirSync(member, { recursive: true, mode: 0o700 }) ?? member;
  try {
    await fill(member, reader, request);
    for (let made = member; made !== dirname(topmost); made = dirname(made)) syncDirectory(dirname(made));
  } catch (error) {
    rmSync(topmost, { recursive: true, force: true });
    throw error;
  }
}

/** The log appears last, so no member starts from what a killed restore has left. */
async function fill(member: string, reader: DatabaseReader, request: RestoreRequest): Promise<void> {
  const { log, snapshot } = firstLog(request);
  const [snap, newLog] = [join(member, "snap"), join(member, "wal.tmp")];
  for (const [folder, { name, bytes }] of [
    [snap, snapshot],
    [newLog, log],
  ] as const) {
    mkdirSync(folder, { mode: 0o700 });
    writeFileSync(join(folder, name), bytes, { mode: 0o600, flush: true });
  }
  await using database = await open(join(snap, "db"), "wx", 0o600);
  writeRestoredDatabase(reader, request, {
    write(offset, bytes) {
      for (let at = 0; at < bytes.length;)
        at += writeSync(database.fd, bytes, at, bytes.length - at, offset + at);
    },
  });
  await database.sync();
  for (const folder of [snap, newLog]) syncDirectory(folder);
  renameSync(newLog, join(member, "wal"));
  syncDirectory(member);
}

import { createReadStream, createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { createZipArchive, ZipEntry } from "node:zlib";

import { run } from "./child-process";

/**
 * Saves a snapshot with etcd's own etcdctl, and returns its path.
 *
 * @param path If it ends in `.zip`, the file is zipped as k3s does it: one deflated entry, whose sizes follow
 *   its data.
 */
export async function saveSnapshot(connectionFlags: readonly string[], path: string): Promise<string> {
  const plain = path.replace(/\.zip$/, "");
  const { exitCode, stderr } = await run("etcdctl", [...connectionFlags, "snapshot", "save", plain], {
    environment: { ETCDCTL_API: "3" },
    timeoutMs: 60_000,
  });
  if (exitCode !== 0) throw new Error(`Cannot save a snapshot\n${stderr}`);
  if (plain !== path)
    await pipeline(
      createZipArchive([ZipEntry.createStream("snapshot", createReadStream(plain))]),
      createWriteStream(path),
    );
  return path;
}

import { createHash } from "node:crypto";
import { hexOf } from "@quorate/base";
import { hasSnapshotDigest, SNAPSHOT_DIGEST_BYTES, type InputFile } from "@quorate/etcd-data";
import { CommandError } from "../../terminal/command-error";

const READ_BYTES = 1024 * 1024;

/** Checks the digest at the end of an etcd snapshot. @throws {CommandError} The digest is missing or wrong. */
export function checkSnapshotDigest({ path, size, readAt }: InputFile): void {
  if (!hasSnapshotDigest(size)) {
    throw new CommandError(
      `${path} has no digest at its end. \`etcdctl snapshot save\` adds one, so this file is incomplete, is not a snapshot, or is a copied database ` +
        "file. For the database of a stopped etcd, add --skip-hash-check",
    );
  }
  const digest = createHash("sha256");
  const end = size - SNAPSHOT_DIGEST_BYTES;
  for (let at = 0; at < end; at += READ_BYTES) digest.update(readAt(at, Math.min(READ_BYTES, end - at)));
  if (digest.digest("hex") !== hexOf(readAt(end, SNAPSHOT_DIGEST_BYTES)))
    throw new CommandError(`${path} is damaged: its digest does not match its contents`);
}

import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { BackupKey } from "./backup-key";

/** Returns a line of text, and a last line that authenticates it: a hash, or with a key an HMAC. */
export function appendSeal(body: string, key: BackupKey | undefined): Uint8Array {
  return Buffer.from(`${body}\n${seal(body, key)}\n`);
}

export function isSealValid(body: string, line: string, key: BackupKey | undefined): boolean {
  const actual = Buffer.from(line);
  const expected = Buffer.from(seal(body, key));
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}

function seal(body: string, key: BackupKey | undefined): string {
  if (key === undefined) return `sha256 ${createHash("sha256").update(body).digest("hex")}`;
  return `hmac-sha256 ${createHmac("sha256", key.derive("manifest")).update(body).digest("hex")}`;
}

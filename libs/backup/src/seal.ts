import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { BackupKey } from "./backup-key";

/**
 * Returns the text followed by a line that authenticates it (the seal). The seal is a SHA-256 hash, or an
 * HMAC if a key is given.
 */
export function appendSeal(body: string, key: BackupKey | undefined): Uint8Array {
  return Buffer.from(`${body}\n${computeSeal(body, key)}\n`);
}

export function isSealValid(body: string, sealLine: string, key: BackupKey | undefined): boolean {
  const actual = Buffer.from(sealLine);
  const expected = Buffer.from(computeSeal(body, key));
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}

function computeSeal(body: string, key: BackupKey | undefined): string {
  if (key === undefined) return `sha256 ${createHash("sha256").update(body).digest("hex")}`;
  return `hmac-sha256 ${createHmac("sha256", key.derive("manifest")).update(body).digest("hex")}`;
}

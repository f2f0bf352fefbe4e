import { randomBytes } from "node:crypto";

const TOKEN_KEY_BYTES = 32;

/** Returns a new key for the tokens of a cluster, in hexadecimal. */
export function drawTokenKey(): string {
  return randomBytes(TOKEN_KEY_BYTES).toString("hex");
}

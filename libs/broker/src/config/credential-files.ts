/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { newBrokerCredentials, publicKeyIn } from "@quorate/transport-nats";

/**
 * Writes the secret of a new user to a file that only its owner may read.
 *
 * @returns The public key, for the broker's configuration.
 */
export function writeNewCredentials(path: string): string {
  const { seed, publicKey } = newBrokerCredentials();
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  rmSync(path, { force: true }); // an existing file would keep its mode
  writeFileSync(path, `${seed}\n`, { mode: 0o600 });
  return publicKey;
}

/**
 * Returns the public key of an existing secret. If there is none, writes a new one like {@link writeNewCredentials}.
 *
 * @throws {BrokerAccessError} The existing file holds no secret of a user.
 */
export function keepOrWriteCredentials(path: string): string {
  return existsSync(path) ? publicKeyIn(path) : writeNewCredentials(path);
}

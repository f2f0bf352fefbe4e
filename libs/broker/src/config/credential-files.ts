/* eslint-disable quorate/no-blocking-calls -- runs only at the start, in a command, or once after the operator has changed the files */
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { decodeTextFile, hasErrorCode, messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { isEventPrefix } from "@quorate/protocol";
import { BrokerAccessError, newBrokerCredentials, readPublicKey } from "@quorate/transport-nats";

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
 * Returns the public key of the NKey secret in this file. If the file doesn't exist, a new secret is written,
 * as by {@link writeNewCredentials}.
 *
 * @throws {BrokerAccessError} The existing file holds no secret of a user.
 */
export function keepOrWriteCredentials(path: string): string {
  return existsSync(path) ? readPublicKey(path) : writeNewCredentials(path);
}

/** Returns the possible file names of a user's secret, in the order of precedence. */
export function secretFileNames(name: string): string[] {
  return ["creds", "password", "nkey"].map((extension) => `${name}.${extension}`);
}

/**
 * Returns the path of a user's secret: an existing file in the directory, or else the path for a new nkey.
 */
export function findSecretPath(directory: string, name: string): string {
  const paths = secretFileNames(name).map((file) => join(directory, file));
  return paths.find((path) => existsSync(path)) ?? paths.at(-1)!;
}

/**
 * Stores the key prefixes whose events an application may subscribe to, in a file beside the application's
 * secret. Each member reads this file to generate the permissions of its own broker.
 *
 * @param prefixes `undefined` allows all events that are published.
 */
export function writeEventPrefixes(
  directory: string,
  name: string,
  prefixes: readonly string[] | undefined,
): void {
  const path = join(directory, `${name}.events`);
  if (prefixes === undefined) rmSync(path, { force: true });
  else writeFileSync(path, `${prefixes.join()}\n`);
}

/**
 * Returns the prefixes that {@link writeEventPrefixes} has stored.
 *
 * @throws {BrokerAccessError} The file is invalid or unreadable.
 */
export function readEventPrefixes(directory: string, name: string): string[] | undefined {
  const path = join(directory, `${name}.events`);
  let text: string;
  try {
    text = decodeTextFile(readSmallFile(path));
  } catch (cause) {
    if (hasErrorCode(cause, ["ENOENT"])) return undefined;
    throw new BrokerAccessError(`cannot read ${path}: ${messageOf(cause)}`, { cause });
  }
  const prefixes = text
    .trim()
    .split(",")
    .filter((prefix) => prefix !== "");
  if (!prefixes.every(isEventPrefix))
    throw new BrokerAccessError(
      `--nats-clients: ${path} is no list of prefixes. Write it with quorate broker-config --events`,
    );
  return prefixes;
}

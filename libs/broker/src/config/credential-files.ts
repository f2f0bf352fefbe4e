/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { messageOf } from "@quorate/base";
import { eventPrefixBytes, isEventPrefix } from "@quorate/protocol";
import { BrokerAccessError, identityIn, newBrokerCredentials, publicKeyIn } from "@quorate/transport-nats";
import type { BrokerLogin } from "./broker-users";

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

/** Returns the file of a user's secret: one that the operator has put into `folder`, or else the place for an nkey. */
export function secretPathOf(folder: string, name: string): string {
  const given = ["creds", "password"]
    .map((kind) => join(folder, `${name}.${kind}`))
    .find((path) => existsSync(path));
  return given ?? join(folder, `${name}.nkey`);
}

/**
 * Notes beside an application's secret whose changes it may hear, because a member writes the permissions of its own broker.
 *
 * @param prefixes `undefined`: all that are published.
 */
export function noteHeardPrefixes(
  folder: string,
  name: string,
  prefixes: readonly string[] | undefined,
): void {
  const path = join(folder, `${name}.events`);
  if (prefixes === undefined) rmSync(path, { force: true });
  else writeFileSync(path, `${prefixes.join()}\n`);
}

/** Returns what {@link noteHeardPrefixes} has noted. @throws {BrokerAccessError} The note is invalid. */
export function notedPrefixes(folder: string, name: string): string[] | undefined {
  const path = join(folder, `${name}.events`);
  if (!existsSync(path)) return undefined;
  const prefixes = readFileSync(path, "utf8")
    .trim()
    .split(",")
    .filter((prefix) => prefix !== "");
  if (!prefixes.every(isEventPrefix))
    throw new BrokerAccessError(
      `--nats-clients: ${path} is no list of prefixes. Write it with quorate broker-config --events`,
    );
  return prefixes;
}

/** The names that `quorate broker-config --clients` gives to secrets. */
const SECRET = /^(client-.+)\.(?:nkey|password)$/;

/**
 * Returns the broker's users for the applications whose secrets are in `folder`.
 *
 * @throws {BrokerAccessError} The folder or a secret can't be read, or there is none.
 */
export function applicationLogins(folder: string): readonly BrokerLogin[] {
  const names = new Set(namesIn(folder).flatMap((file) => SECRET.exec(file)?.[1] ?? []));
  const logins = [...names].map((name): BrokerLogin => ({
    name,
    roles: ["client"],
    hears: notedPrefixes(folder, name)?.map(eventPrefixBytes),
    ...identityIn(secretPathOf(folder, name)),
  }));
  if (logins.length === 0)
    throw new BrokerAccessError(
      `--nats-clients: ${folder} has no secret of an application. Write them with quorate broker-config --clients`,
    );
  return logins;
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder).sort();
  } catch (cause) {
    throw new BrokerAccessError(`--nats-clients: cannot read the directory: ${messageOf(cause)}`, {
      cause,
    });
  }
}

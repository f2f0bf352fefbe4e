/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { messageOf } from "@quorate/base";
import { BrokerAccessError, newBrokerCredentials, publicKeyIn } from "@quorate/transport-nats";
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

/** The names that `quorate broker-config --clients` gives to secrets. */
const SECRET = /^(client-.+)\.nkey$/;

/**
 * Returns the broker's users for the applications whose secrets are in `folder`.
 *
 * @throws {BrokerAccessError} The folder or a secret can't be read, or there is none.
 */
export function applicationLogins(folder: string): readonly BrokerLogin[] {
  const logins = namesIn(folder).flatMap((file): BrokerLogin[] => {
    const [, name] = SECRET.exec(file) ?? [];
    return name === undefined
      ? []
      : [{ name, roles: ["client"], publicKey: publicKeyIn(join(folder, file)) }];
  });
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

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { BrokerAccessError, publicKeyIn } from "@quorate/transport-nats";
import type { BrokerLogin } from "./broker-users";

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
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    return readdirSync(folder).sort();
  } catch (cause) {
    throw new BrokerAccessError(`--nats-clients: cannot read the directory: ${(cause as Error).message}`, {
      cause,
    });
  }
}

/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { resolveMemberDirectory, readMemberIdentity } from "@quorate/member-directory";
import { brokerCredentialsPath } from "./broker-files";

/**
 * How a command connects to the cluster through a member on this machine. The fields are the values for the
 * command's flags.
 */
export interface MemberLogin {
  readonly natsUrl: string;
  readonly cluster: string;
  /**
   * The path of the file with the broker secret. Absent if the current user may not read the secret. The
   * broker then gives the command only the permissions of an ordinary client.
   */
  readonly brokerCredentials?: string;
}

/**
 * The NATS users of a member's broker that local programs log in as. "admin" may do everything that the
 * commands need. "backup" may read the members' state.
 */
export type MemberUser = "admin" | "backup";

/** The data directory of the systemd unit. */
const SERVICE_DATA_DIR = "/var/lib/quorate/member";

/**
 * Finds the secret file for a broker on this machine. It searches the default data directories of members, as
 * far as the current user may read them.
 *
 * @param directories The directories to look into.
 */
export function localCredentials(
  broker: Pick<MemberLogin, "natsUrl" | "cluster">,
  user: MemberUser,
  directories: readonly string[] = defaultDirectories(),
): string | undefined {
  const logins = directories.map((directory) => memberLogin(directory, user));
  return logins.find((login) => login?.natsUrl === broker.natsUrl && login.cluster === broker.cluster)
    ?.brokerCredentials;
}

export function defaultDirectories(): string[] {
  try {
    const names = readdirSync(".").filter((name) => name.endsWith(".quorate"));
    return [...names.map((name) => resolve(name)), SERVICE_DATA_DIR];
  } catch {
    return [SERVICE_DATA_DIR]; // after `sudo -u`, the working directory is often unreadable
  }
}

/**
 * Finds the broker's address and a NATS user's secret in the data directory of a `quorate member`.
 *
 * @param address "public" selects the NATS proxy's address, if there is one. "inner" selects the address of
 *   the broker itself, which needs no certificate.
 * @returns `undefined` if no member with an embedded broker has run there, or if the current OS user may not
 *   read the files.
 */
export function memberLogin(
  directory: string,
  user: MemberUser = "admin",
  address: "public" | "inner" = "public",
): MemberLogin | undefined {
  const dataDir = resolveMemberDirectory(directory);
  try {
    const config = readFileSync(join(dataDir, "broker", "nats-server.conf"), "utf8");
    const proxyMatch = address === "public" ? /^# entrance: nats:\/\/(.*)$/m.exec(config) : null;
    const listenAddress = (proxyMatch ?? /^listen: "(.*)"$/m.exec(config))?.[1];
    const member = readMemberIdentity(dataDir);
    if (listenAddress === undefined || member === undefined) return undefined;
    const brokerCredentials = brokerCredentialsPath(dataDir, user);
    return {
      natsUrl: `nats://${listenAddress.replace(/^(0\.0\.0\.0|\[::\])(?=:)/, "127.0.0.1")}`,
      cluster: member.cluster,
      ...(existsSync(brokerCredentials) && { brokerCredentials }),
    };
  } catch {
    return undefined;
  }
}

/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { resolveMemberDirectory, readMember } from "@quorate/member-directory";
import { brokerCredentialsPath } from "./broker-files";

/** The flags by which a command reaches the cluster of a member on this machine. */
export interface MemberLogin {
  readonly natsUrl: string;
  readonly cluster: string;
  /** Absent if this user may not read the secret. Then the broker treats the command as any client. */
  readonly brokerCredentials?: string;
}

/**
 * Users of a member's broker: "admin" may do all that commands do, and "backup" reads the state of members.
 */
export type MemberUser = "admin" | "backup";

/** The data directory of the systemd unit. */
const SERVICE_DATA_DIR = "/var/lib/quorate/member";

/**
 * Finds the secret for a broker on this machine: in the data directories that members have by default, if
 * this user may read them.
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
 * Finds the broker and a user's secret in the data directory of a `quorate member`.
 *
 * @param address "inner": that of the broker itself, which needs no certificate.
 * @returns `undefined` if no member with a broker of its own has run there, or if this user may not read the
 *   files.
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
    const listen = (proxyMatch ?? /^listen: "(.*)"$/m.exec(config))?.[1];
    const member = readMember(dataDir);
    if (listen === undefined || member === undefined) return undefined;
    const brokerCredentials = brokerCredentialsPath(dataDir, user);
    return {
      natsUrl: `nats://${listen.replace(/^(0\.0\.0\.0|\[::\])(?=:)/, "127.0.0.1")}`,
      cluster: member.cluster,
      ...(existsSync(brokerCredentials) && { brokerCredentials }),
    };
  } catch {
    return undefined;
  }
}

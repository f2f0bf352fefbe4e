/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  type PlannedLogin,
  type BrokerUsers,
  writeNewCredentials,
  type BrokerLogin,
  brokerConfig,
  formatBrokerUsers,
  type BrokerPlan,
  type RoutesPlan,
} from "@quorate/broker";
import { parseClusterName } from "@quorate/protocol";

/** The NATS users of a member's embedded broker. Each user gets a new secret at each start. */
const LOGINS: readonly PlannedLogin[] = [
  // The member itself. It gets permissions for any member id, because a joining member doesn't know its id
  // yet.
  { name: "member", roles: ["node", "gateway", "fanout", "client"], member: "*" },
  // Used by `quorate` commands, through `--broker-credentials`. Any OS user who may read this directory can
  // use it.
  { name: "admin", roles: ["admin"] },
  // For a backup agent on this host.
  { name: "backup", roles: ["backup"] },
];

/** Returns the path of a user's secret. */
export function brokerCredentialsPath(dataDir: string, name: "member" | "admin" | "backup"): string {
  return join(dataDir, "broker", `${name}.nkey`);
}

export interface ApplicationAccess {
  /**
   * The logins of the applications that have a secret. If this list is set, applications without a secret are
   * refused.
   */
  readonly applications?: readonly BrokerLogin[] | undefined;
  /**
   * The password with which the NATS proxy logs in anonymous clients. Without a proxy, everybody needs a
   * secret.
   */
  readonly anonymousPassword?: string | undefined;
}

/**
 * Writes the configuration of this member's broker, at each start.
 *
 * @returns Its path.
 */
export function writeBrokerConfig(
  dataDir: string,
  plan: BrokerPlan & { readonly cluster?: string; readonly routes: RoutesPlan },
  { applications, anonymousPassword }: ApplicationAccess = {},
): string {
  const directory = join(dataDir, "broker");
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const logins = LOGINS.map((login) => ({
    ...login,
    publicKey: writeNewCredentials(join(directory, `${login.name}.nkey`)),
  }));
  const users: BrokerUsers = {
    cluster: parseClusterName(plan.cluster ?? plan.routes.cluster),
    logins: [...logins, ...(applications ?? [])],
    allowsAnonymous: applications === undefined && anonymousPassword !== undefined,
    anonymousPassword,
  };
  const path = join(directory, "nats-server.conf");
  writeFileSync(path, brokerConfig({ ...plan, users: formatBrokerUsers(users) }), { mode: 0o600 });
  return path;
}

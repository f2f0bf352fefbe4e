import { maxOf } from "@quorate/base";
import { permissionLists, type PermissionLists, type PlannedLogin } from "@quorate/broker";
import type { ClusterName } from "@quorate/protocol";
import { brokerPermissions } from "@quorate/wire";
import { shellQuote } from "../../terminal/command-name";
import type { WrittenFile } from "./account-files";

/** The permissions for the JWT of each user, by the user's name. */
export type JwtUsers = Readonly<Record<string, PermissionLists>>;

export const JWT_PERMISSIONS_FILE = "jwt-permissions.json";

/** The default of nats-server's `max_control_line`. */
const DEFAULT_MAX_CONTROL_LINE_BYTES = 4096;
/**
 * The size of a client's CONNECT line without the permissions: the JWT's other claims, two signatures and the
 * client's settings.
 */
const LOGIN_OVERHEAD_BYTES = 1536;

/**
 * Returns the permissions for each user's JWT. NATS's `allow_responses` isn't used: that permission expires,
 * and the permissions for the inboxes already cover every response.
 */
export function jwtUsers(
  cluster: ClusterName,
  users: readonly (PlannedLogin & { readonly inbox: string })[],
): JwtUsers {
  return Object.fromEntries(
    users.map((user) => [
      user.name,
      permissionLists(brokerPermissions(cluster, { ...user, user: user.inbox })),
    ]),
  );
}

/** Returns the `max_control_line` that the brokers need, because a client sends its JWT in one line. */
export function controlLineBytes(users: JwtUsers): number {
  const connectLineSizes = Object.values(users).map((permissions) => {
    // `nsc` is written in Go, whose JSON encoder writes `>` as a six-character escape.
    const json = JSON.stringify(permissions).replaceAll(">", String.raw`\u003e`);
    return Buffer.from(json).toString("base64url").length + LOGIN_OVERHEAD_BYTES;
  });
  return Math.ceil(maxOf(connectLineSizes) / DEFAULT_MAX_CONTROL_LINE_BYTES) * DEFAULT_MAX_CONTROL_LINE_BYTES;
}

export function usersFile(users: JwtUsers): WrittenFile {
  return {
    name: JWT_PERMISSIONS_FILE,
    text: `${JSON.stringify(users, undefined, 2)}\n`,
    instruction: "the permissions in each user's JWT",
  };
}

/**
 * Returns a shell script that creates the users with `nsc`. Each user name starts with the cluster name,
 * because several clusters may share a NATS account.
 */
export function nscScript(cluster: ClusterName, account: string, users: JwtUsers): WrittenFile {
  const userCommands = Object.entries(users).map(([name, { pub, sub }]) => {
    const subjectsByFlag = { "--allow-pub": pub.allow, "--allow-sub": sub.allow, "--deny-sub": sub.deny };
    const flags = Object.entries(subjectsByFlag).flatMap(([flag, subjects]) =>
      subjects.map((subject) => `${flag} ${shellQuote(csvField(subject))}`),
    );
    return [`user ${name}`, ...flags].join(" \\\n  ");
  });
  const lineBytes = controlLineBytes(users);
  const controlLineAdvice =
    lineBytes > DEFAULT_MAX_CONTROL_LINE_BYTES
      ? `. Set max_control_line: ${lineBytes} or more on every broker`
      : "";
  const userFlags = `--account ${account} --name "${cluster}-$name"`;
  return {
    name: "nsc-users.sh",
    text: `#!/bin/sh
# Adds the users of the cluster ${cluster} to the account ${account}. Written by \`quorate broker-config\`: to change it, run that again.
set -eu
umask 077
credentials=$(dirname "$0")/credentials
mkdir -p "$credentials"

user() {
  name=$1
  shift
  if nsc describe user ${userFlags} > /dev/null 2>&1; then verb=edit; else verb=add; fi
  nsc "$verb" user ${userFlags} "$@"
  nsc generate creds ${userFlags} > "$credentials/$name.new"
  mv "$credentials/$name.new" "$credentials/$name.creds"
}

${userCommands.join("\n\n")}
`,
    instruction: `run it with sh where nsc has the account ${account}; it writes the .creds files${controlLineAdvice}`,
  };
}

/** Quotes a value as a CSV field, because `nsc` parses the value of a flag as CSV. */
function csvField(text: string): string {
  return /[",]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

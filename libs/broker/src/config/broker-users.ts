import { ANONYMOUS_USER, type ClusterName } from "@quorate/protocol";
import { brokerPermissions, Subjects, type BrokerPermissions, type BrokerRole } from "@quorate/wire";
import { inboxTokenForKey, inboxTokenForUser, type BrokerIdentity } from "@quorate/transport-nats";
import { quoted } from "./broker-config";

export type BrokerLogin = PlannedLogin & BrokerIdentity;

/** A broker user that has no secret yet. */
export interface PlannedLogin {
  /** The user's name. It appears only in a comment of the broker's configuration. */
  readonly name: string;
  readonly roles: readonly BrokerRole[];
  /**
   * For the role `node`: the id of the member, in hexadecimal, that this user may act as. `*` allows any id.
   */
  readonly member?: string;
  /**
   * The key prefixes whose change events the user may subscribe to. Default: all events that are published.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

export interface BrokerUsers {
  readonly cluster: ClusterName;
  readonly logins: readonly BrokerLogin[];
  /** Accepts connections without credentials, with the permissions of a client. */
  readonly allowsAnonymous: boolean;
  /**
   * The password with which the NATS proxy logs in connections that have no credentials. By default the
   * broker itself accepts such connections.
   */
  readonly anonymousPassword?: string | undefined;
  /** The key prefixes whose change events connections without credentials may subscribe to. */
  readonly anonymousEventPrefixes?: readonly Uint8Array[] | undefined;
}

/**
 * A subject prefix that the broker denies to all users. When the NATS proxy wants to refuse a client's
 * command, it puts this prefix in front of the command's subject. The broker then rejects the command with
 * its usual error.
 */
export const REFUSED_PREFIX = "not-your-inbox";
/**
 * The first subject tokens of the public API's requests, after the cluster name. Only the cluster's services
 * may subscribe to these subjects.
 */
const REQUEST_SUBJECT_GROUPS = [
  "kv",
  "lease",
  "auth",
  "lock",
  "election",
  "cluster",
  "maintenance",
  "watch",
  "audit",
];

/**
 * Returns the users and permissions for the configuration of nats-server 2.9 and newer. All users are in one
 * account, so only their permissions separate them.
 *
 * @throws {TypeError} The public keys of two users have the same prefix, so the users would share their
 *   inboxes.
 */
export function formatBrokerUsers({
  cluster,
  logins,
  allowsAnonymous,
  anonymousPassword,
  anonymousEventPrefixes: eventPrefixes,
}: BrokerUsers): string {
  const userLines = formatLogins(cluster, logins);
  const { publish, subscribe } = brokerPermissions(cluster, {
    roles: ["client"],
    user: undefined,
    eventPrefixes,
  });
  const anonymousInboxPermission = {
    subject: `${new Subjects(cluster).inbox(ANONYMOUS_USER)}.>`,
    queue: "any",
  } as const;
  const anonymousUserLines = formatUser(
    "connections without credentials: client",
    // The configuration must give the anonymous user a password. That holds even if `no_auth_user` is set,
    // with which no client has to send the password.
    [`user: ${quoted(ANONYMOUS_USER)}`, `password: ${quoted(anonymousPassword ?? ANONYMOUS_USER)}`],
    {
      publish,
      subscribe: anonymousPassword === undefined ? subscribe : [...subscribe, anonymousInboxPermission],
    },
  );
  const usesNoAuthUser = allowsAnonymous && anonymousPassword === undefined;
  const text = formatAuthorization([...userLines, ...(allowsAnonymous ? anonymousUserLines : [])]);
  return usesNoAuthUser ? `no_auth_user: ${quoted(ANONYMOUS_USER)}\n${text}` : text;
}

/**
 * Returns the broker configuration with its application users replaced by `logins`.
 *
 * @throws {TypeError} As {@link formatBrokerUsers}.
 */
export function withApplications(
  config: string,
  cluster: ClusterName,
  logins: readonly BrokerLogin[],
): string {
  return config
    .replace(/^ {4}# client-[^]*?^ {4}\}\n/gm, "")
    .replace(/^ {2}users: \[$/m, (usersLine) => [usersLine, ...formatLogins(cluster, logins)].join("\n"));
}

/**
 * Formats users and their permissions for an `accounts` block of the nats-server configuration.
 *
 * @throws {TypeError} As {@link formatBrokerUsers}.
 */
export function formatAccountUsers(cluster: ClusterName, logins: readonly BrokerLogin[]): string {
  return ["users: [", ...formatLogins(cluster, logins), "]", ""].join("\n");
}

/** Returns the subject token that identifies the user's inboxes. */
export function inboxTokenOf(identity: BrokerIdentity): string {
  return "user" in identity
    ? inboxTokenForUser(identity.user)
    : (identity.login ?? inboxTokenForKey(identity.publicKey));
}

function formatLogins(cluster: ClusterName, logins: readonly BrokerLogin[]): string[] {
  if (new Set(logins.map(inboxTokenOf)).size < logins.length)
    throw new TypeError("two users of the broker have keys that begin alike");
  return logins.flatMap((login) =>
    formatUser(
      `${login.name}: ${login.roles.join(", ")}${login.member === undefined ? "" : ` ${login.member}`}`,
      "user" in login
        ? [`user: ${quoted(login.user)}`, `password: ${quoted(login.password)}`]
        : [`nkey: ${quoted(login.publicKey)}`],
      brokerPermissions(cluster, { ...login, user: inboxTokenOf(login) }),
    ),
  );
}

/**
 * Returns the users of a development cluster's broker. Applications can't read each other's responses or
 * impersonate a service. Unlike at a production member's broker, applications have an operator's permissions,
 * and may use subjects of their own.
 *
 * @param serviceKey The public key that all services share.
 * @param password The password with which the NATS proxy logs the applications in.
 */
export function formatDevelopmentUsers(cluster: string, serviceKey: string, password: string): string {
  const denyPermission = (subjects: readonly string[]): { deny: string[] } => ({
    deny: [
      `${REFUSED_PREFIX}.>`,
      `q.${cluster}.>`,
      ...subjects.map((subject) => `quorate.${cluster}.${subject}`),
    ],
  });
  const deniedPublishSubjects = ["event.>", "audit.>", "backup.event.>", "inbox.*.*.r.*", "inbox.*.*.i.*"];
  const deniedSubscribeSubjects = [
    ...REQUEST_SUBJECT_GROUPS.map((group) => `${group}.>`),
    "backup.*",
    `inbox.${inboxTokenForKey(serviceKey)}.>`,
  ];
  return formatAuthorization([
    `    { nkey: ${quoted(serviceKey)} }`,
    `    { user: ${quoted(ANONYMOUS_USER)}, password: ${quoted(password)}, permissions {`,
    ...formatPermission("publish", denyPermission(deniedPublishSubjects)),
    ...formatPermission("subscribe", denyPermission(deniedSubscribeSubjects)),
    "    } }",
  ]);
}

function formatAuthorization(userLines: readonly string[]): string {
  // The default authorization timeout of 2 s is too short when all processes of a machine start at once.
  return ["authorization {", "  timeout: 10", "  users: [", ...userLines, "  ]", "}", ""].join("\n");
}

/** Permissions as a broker reads them, from its configuration or from a user's JWT. */
export interface PermissionLists {
  readonly pub: { readonly allow: readonly string[] };
  readonly sub: { readonly allow: readonly string[]; readonly deny: readonly string[] };
}

export function permissionLists({ publish, subscribe }: BrokerPermissions): PermissionLists {
  const allowed = subscribe.map(({ subject, queue }) =>
    typeof queue === "string" ? subject : `${subject} ${queue.group}`,
  );
  // The deny entry `SUBJECT >` forbids subscribing to the subject in any queue group. Otherwise a subscriber
  // could join a queue group, and take away some of a member's Raft messages.
  const denied = subscribe.flatMap(({ subject, queue }) => (queue === "none" ? [`${subject} >`] : []));
  return { pub: { allow: publish }, sub: { allow: allowed, deny: denied } };
}

function formatUser(
  comment: string,
  credentialLines: readonly string[],
  permissions: BrokerPermissions,
): string[] {
  const { pub, sub } = permissionLists(permissions);
  return [
    `    # ${comment}`,
    "    {",
    ...credentialLines.map((line) => `      ${line}`),
    "      permissions {",
    ...formatPermission("publish", pub),
    ...formatPermission("subscribe", sub),
    "      }",
    "    }",
  ];
}

function formatPermission(operation: string, lists: Readonly<Record<string, readonly string[]>>): string[] {
  const nonEmptyLists = Object.entries(lists).filter(([, subjects]) => subjects.length > 0);
  return [
    `        ${operation} {`,
    ...nonEmptyLists.flatMap(([allowOrDeny, subjects]) => [
      `          ${allowOrDeny}: [`,
      ...subjects.map((subject) => `            ${quoted(subject)}`),
      "          ]",
    ]),
    "        }",
  ];
}

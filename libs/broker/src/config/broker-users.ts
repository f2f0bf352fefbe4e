import { ANONYMOUS_USER, type ClusterName } from "@quorate/protocol";
import { brokerPermissions, Subjects, type BrokerPermissions, type BrokerRole } from "@quorate/wire";
import { inboxTokenForKey, inboxTokenForUser, type BrokerIdentity } from "@quorate/transport-nats";
import { quoted } from "./broker-config";

export type BrokerLogin = PlannedLogin & BrokerIdentity;

/** A broker user that has no secret yet. */
export interface PlannedLogin {
  /** Appears only in a comment of the configuration. */
  readonly name: string;
  readonly roles: readonly BrokerRole[];
  /** Member id in hex, for the role `node`; `*` allows any id. */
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
   * The password with which the NATS proxy logs in connections that have no credentials. Default: the broker
   * itself lets them in.
   */
  readonly anonymousPassword?: string | undefined;
  /** Like `eventPrefixes` of a login, for connections without credentials. */
  readonly anonymousEventPrefixes?: readonly Uint8Array[] | undefined;
}

/** No user may use a subject that begins with this token. */
export const REFUSED_PREFIX = "not-your-inbox";
/** The groups of public subjects to which only services may subscribe. */
const REQUEST_GROUPS = [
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
 * @throws {TypeError} Two keys have the same beginning, so these users would share their inboxes.
 */
export function formatBrokerUsers({
  cluster,
  logins,
  allowsAnonymous,
  anonymousPassword,
  anonymousEventPrefixes: eventPrefixes,
}: BrokerUsers): string {
  const users = formatLogins(cluster, logins);
  const { publish, subscribe } = brokerPermissions(cluster, {
    roles: ["client"],
    user: undefined,
    eventPrefixes,
  });
  const guardedInbox = { subject: `${new Subjects(cluster).inbox(ANONYMOUS_USER)}.>`, queue: "any" } as const;
  const anonymous = formatUser(
    "connections without credentials: client",
    // The broker demands a password here, also if nobody has to give it.
    [`user: ${quoted(ANONYMOUS_USER)}`, `password: ${quoted(anonymousPassword ?? ANONYMOUS_USER)}`],
    { publish, subscribe: anonymousPassword === undefined ? subscribe : [...subscribe, guardedInbox] },
  );
  const usesNoAuthUser = allowsAnonymous && anonymousPassword === undefined;
  const text = formatAuthorization([...users, ...(allowsAnonymous ? anonymous : [])]);
  return usesNoAuthUser ? `no_auth_user: ${quoted(ANONYMOUS_USER)}\n${text}` : text;
}

/**
 * Returns a configuration with other applications than before.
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
    .replace(/^ {2}users: \[$/m, (start) => [start, ...formatLogins(cluster, logins)].join("\n"));
}

/**
 * Returns the same users for the block of an account.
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
 * Returns the users of a development cluster's broker. Its applications can't read each other's responses or
 * impersonate a service. Unlike at a member's broker, they have an operator's permissions, and may use
 * subjects of their own.
 *
 * @param serviceKey The public key that all services share.
 * @param password The password with which the NATS proxy logs the applications in.
 */
export function formatDevelopmentUsers(cluster: string, serviceKey: string, password: string): string {
  const denied = (subjects: readonly string[]): { deny: string[] } => ({
    deny: [
      `${REFUSED_PREFIX}.>`,
      `q.${cluster}.>`,
      ...subjects.map((subject) => `quorate.${cluster}.${subject}`),
    ],
  });
  const noPublish = ["event.>", "audit.>", "backup.event.>", "inbox.*.*.r.*", "inbox.*.*.i.*"];
  const noSubscribe = [
    ...REQUEST_GROUPS.map((group) => `${group}.>`),
    "backup.*",
    `inbox.${inboxTokenForKey(serviceKey)}.>`,
  ];
  return formatAuthorization([
    `    { nkey: ${quoted(serviceKey)} }`,
    `    { user: ${quoted(ANONYMOUS_USER)}, password: ${quoted(password)}, permissions {`,
    ...formatPermission("publish", denied(noPublish)),
    ...formatPermission("subscribe", denied(noSubscribe)),
    "    } }",
  ]);
}

function formatAuthorization(users: readonly string[]): string {
  // The default of 2 s is too short when all processes of a machine start at once.
  return ["authorization {", "  timeout: 10", "  users: [", ...users, "  ]", "}", ""].join("\n");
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
  // `SUBJECT >` stands for all queue groups. In a queue group, a member would get only some of its Raft
  // messages.
  const denied = subscribe.flatMap(({ subject, queue }) => (queue === "none" ? [`${subject} >`] : []));
  return { pub: { allow: publish }, sub: { allow: allowed, deny: denied } };
}

function formatUser(comment: string, identity: readonly string[], permissions: BrokerPermissions): string[] {
  const { pub, sub } = permissionLists(permissions);
  return [
    `    # ${comment}`,
    "    {",
    ...identity.map((line) => `      ${line}`),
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
    ...nonEmptyLists.flatMap(([verdict, subjects]) => [
      `          ${verdict}: [`,
      ...subjects.map((subject) => `            ${quoted(subject)}`),
      "          ]",
    ]),
    "        }",
  ];
}

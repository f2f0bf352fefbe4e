import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { readSmallFile } from "@quorate/files";
import { subjectMatches } from "@quorate/transport";
import { CommandError } from "../../terminal/command-error";
import { JWT_PERMISSIONS_FILE, type JwtUsers } from "./operator-files";

/** What each user (`client-app`) or importing account (`account-A`) may do, such as `publish SUBJECT`. */
export type Rights = ReadonlyMap<string, readonly string[]>;

const ANONYMOUS_PRINCIPAL = "connections without credentials";
/** The maximum number of added permissions that a warning lists for one user. */
const SHOWN_RIGHTS_MAX = 3;

/**
 * Reads the broker permissions from the files that the last run of `quorate broker-config` wrote.
 *
 * @param ownAccount The cluster's account.
 * @returns `undefined` if there are no such files.
 */
export function readWrittenRights(outDir: string, ownAccount: string | undefined): Rights | undefined {
  const [newestFile] = [JWT_PERMISSIONS_FILE, "permissions.conf", "streams.txt"]
    .map((name) => join(outDir, name))
    .filter((path) => existsSync(path))
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs);
  if (newestFile === undefined) return undefined;
  const readRights = (path: string): Rights => parseRights(readSmallFile(path).toString(), ownAccount);
  if (!newestFile.endsWith(JWT_PERMISSIONS_FILE)) return readRights(newestFile);
  const streamsPath = join(outDir, "streams.txt");
  return new Map([...readJwtRights(newestFile), ...(existsSync(streamsPath) ? readRights(streamsPath) : [])]);
}

function readJwtRights(path: string): Rights {
  const text = readSmallFile(path).toString();
  try {
    return new Map(
      Object.entries(JSON.parse(text) as JwtUsers).map(([user, { pub, sub }]) => [
        user,
        [
          ...pub.allow.map((subject) => `publish ${subject}`),
          ...sub.allow.map((subject) => `subscribe ${subject}`),
        ],
      ]),
    );
  } catch (cause) {
    throw new CommandError(`${path} is not as this command wrote it. Move it away.`, 1, { cause });
  }
}

function parseRights(text: string, ownAccount: string | undefined): Rights {
  const rights = new Map<string, string[]>();
  const addRight = (principal: string, right: string): void =>
    void rights.getOrInsert(principal, []).push(right);
  for (const [, user, permissionsBlock] of text.matchAll(/^ {4}# (.+?): .*\n([^]*?)^ {4}\}/gm))
    for (const [, operation, subjectList] of permissionsBlock!.matchAll(
      /(publish|subscribe) \{\s+allow: \[([^\]]*)/g,
    ))
      for (const [, subject] of subjectList!.matchAll(/"(.*)"/g)) addRight(user!, `${operation} ${subject}`);
  for (const [, subject, accountList] of text.matchAll(/stream: "(.*)", accounts: \[(.*)\]/g))
    for (const [, importingAccount] of accountList!.matchAll(/"(.*?)"/g))
      addRight(`account-${importingAccount}`, `subscribe ${subject}`);
  for (const [, exportingAccount, subject] of text.matchAll(/account: "(.*)", subject: "(.*)"/g))
    addRight(`account-${exportingAccount}`, `publish ${subject}`);
  for (const [, exportingAccount, importingAccount, subject] of text.matchAll(
    /^([\w-]+) ([\w-]+) (\S+\.\S+)$/gm,
  )) {
    if (importingAccount === ownAccount) addRight(`account-${exportingAccount}`, `publish ${subject}`);
    else addRight(`account-${importingAccount}`, `subscribe ${subject}`);
  }
  return rights;
}

/**
 * Returns the key prefixes whose events each application and account may receive. The map's keys are the
 * names that `--events` uses. A value of `undefined` means all events.
 */
export function eventPrefixesByName(rights: Rights | undefined): Map<string, string[] | undefined> {
  const prefixesByName = new Map<string, string[] | undefined>();
  for (const [principal, grantedRights] of rights ?? []) {
    const name =
      principal === ANONYMOUS_PRINCIPAL ? "" : /^(?:client|admin|account)-(.*)/.exec(principal)?.[1];
    if (name === undefined) continue;
    const eventSubjects = grantedRights.flatMap(
      (right) => /^subscribe quorate\.[^.]+\.event\.(.*)/.exec(right)?.[1] ?? [],
    );
    prefixesByName.set(name, eventSubjects.includes(">") ? undefined : eventSubjects.map(toKeyPrefix));
  }
  return prefixesByName;
}

/**
 * Converts the end of an event subject back to a key prefix.
 *
 * @param tokens The subject after `event.`, such as `*.config.>`. Each token between the first and the last
 *   is one slash-separated part of the key. The token `%` stands for an empty part.
 */
function toKeyPrefix(tokens: string): string {
  const parts = tokens.split(".").slice(1, -1);
  return parts.map((part) => (part === "%" ? "/" : `${part}/`)).join("");
}

/**
 * Returns the users whose secret has changed between two runs. A user's inbox subject is derived from the
 * login, so a changed inbox reveals a new secret.
 */
export function replacedSecrets(
  oldRights: Rights,
  newRights: Rights,
): { principal: string; from: string; to: string }[] {
  return [...newRights].flatMap(([principal, rights]) => {
    if (principal === ANONYMOUS_PRINCIPAL || principal.startsWith("account-")) return [];
    const oldInbox = findInbox(oldRights.get(principal) ?? []);
    const newInbox = findInbox(rights);
    return oldInbox === undefined || newInbox === undefined || oldInbox === newInbox
      ? []
      : [{ principal, from: oldInbox, to: newInbox }];
  });
}

function findInbox(rights: readonly string[]): string | undefined {
  return rights.flatMap((right) => /^subscribe quorate\.[^.]+(\.inbox\.[^.*]+\.)/.exec(right)?.[1] ?? [])[0];
}

/** Returns a line for each user and account that may do more than before. */
export function describeWidenedRights(oldRights: Rights, newRights: Rights): string[] {
  const inboxChanges = replacedSecrets(oldRights, newRights);
  const withNewInboxes = (right: string): string =>
    inboxChanges.reduce((text, { from, to }) => text.replace(from, to), right);
  return [...newRights].flatMap(([principal, rights]) => {
    const previousRights = oldRights.get(principal)?.map(withNewInboxes);
    if (previousRights === undefined) return [`Newly admitted: ${principal}.`];
    const addedRights = rights.filter((right) => !previousRights.some((old) => coversRight(old, right)));
    const omittedText =
      addedRights.length > SHOWN_RIGHTS_MAX ? `, and ${addedRights.length - SHOWN_RIGHTS_MAX} more` : "";
    return addedRights.length === 0
      ? []
      : [
          `Wider rights for ${principal}: ${addedRights.slice(0, SHOWN_RIGHTS_MAX).join(", ")}${omittedText}.`,
        ];
  });
}

/** Returns the users and accounts that have lost their access. */
export function removedPrincipals(oldRights: Rights, newRights: Rights): string[] {
  return [...oldRights.keys()].filter(
    (principal) => principal !== ANONYMOUS_PRINCIPAL && !newRights.has(principal),
  );
}

/** Returns the users that have lost some or all of their rights. */
export function narrowedUsers(oldRights: Rights, newRights: Rights): string[] {
  return [...oldRights].flatMap(([principal, rights]) => {
    if (principal === ANONYMOUS_PRINCIPAL || principal.startsWith("account-")) return [];
    const remainingRights = newRights.get(principal) ?? [];
    return rights.every((right) => remainingRights.some((current) => coversRight(current, right)))
      ? []
      : [principal];
  });
}

function coversRight(grantedRight: string, right: string): boolean {
  // `subjectMatches` treats a final `>` in the subject as one ordinary token, so a `*` would wrongly match
  // it. Therefore a right that ends with `>` is covered only by another right that ends with `>`.
  return (
    grantedRight === right ||
    ((grantedRight.endsWith(">") || !right.endsWith(">")) && subjectMatches(grantedRight, right))
  );
}

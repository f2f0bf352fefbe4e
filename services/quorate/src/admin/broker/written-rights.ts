import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { readSmallFile } from "@quorate/files";
import { subjectMatches } from "@quorate/transport";
import { CommandError } from "../../terminal/command-error";
import { USERS_FILE, type JwtUsers } from "./operator-files";

/** What each user (`client-app`) or importing account (`account-A`) may do, such as `publish SUBJECT`. */
export type Rights = ReadonlyMap<string, readonly string[]>;

const ANONYMOUS = "connections without credentials";
const SHOWN_RIGHTS_MAX = 3;

/**
 * Reads the broker permissions from the files that the last run of `quorate broker-config` wrote.
 *
 * @param ownAccount The cluster's account.
 * @returns `undefined` if there are no such files.
 */
export function readWrittenRights(outDir: string, ownAccount: string | undefined): Rights | undefined {
  const [newestFile] = [USERS_FILE, "permissions.conf", "streams.txt"]
    .map((name) => join(outDir, name))
    .filter((path) => existsSync(path))
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs);
  if (newestFile === undefined) return undefined;
  const readRights = (path: string): Rights => parseRights(readSmallFile(path).toString(), ownAccount);
  if (!newestFile.endsWith(USERS_FILE)) return readRights(newestFile);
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
  const add = (principal: string, right: string): void => void rights.getOrInsert(principal, []).push(right);
  for (const [, user, block] of text.matchAll(/^ {4}# (.+?): .*\n([^]*?)^ {4}\}/gm))
    for (const [, operation, list] of block!.matchAll(/(publish|subscribe) \{\s+allow: \[([^\]]*)/g))
      for (const [, subject] of list!.matchAll(/"(.*)"/g)) add(user!, `${operation} ${subject}`);
  for (const [, subject, list] of text.matchAll(/stream: "(.*)", accounts: \[(.*)\]/g))
    for (const [, to] of list!.matchAll(/"(.*?)"/g)) add(`account-${to}`, `subscribe ${subject}`);
  for (const [, from, subject] of text.matchAll(/account: "(.*)", subject: "(.*)"/g))
    add(`account-${from}`, `publish ${subject}`);
  for (const [, from, to, subject] of text.matchAll(/^([\w-]+) ([\w-]+) (\S+\.\S+)$/gm)) {
    if (to === ownAccount) add(`account-${from}`, `publish ${subject}`);
    else add(`account-${to}`, `subscribe ${subject}`);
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
    const name = principal === ANONYMOUS ? "" : /^(?:client|admin|account)-(.*)/.exec(principal)?.[1];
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
 * @param tokens Such as `*.config.>`. A token `%` is an empty part of the key.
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
  before: Rights,
  after: Rights,
): { principal: string; from: string; to: string }[] {
  return [...after].flatMap(([principal, rights]) => {
    if (principal === ANONYMOUS || principal.startsWith("account-")) return [];
    const oldInbox = findInbox(before.get(principal) ?? []);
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
export function describeWidenedRights(before: Rights, after: Rights): string[] {
  const inboxChanges = replacedSecrets(before, after);
  const withNewInboxes = (right: string): string =>
    inboxChanges.reduce((text, { from, to }) => text.replace(from, to), right);
  return [...after].flatMap(([principal, rights]) => {
    const previousRights = before.get(principal)?.map(withNewInboxes);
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
export function removedPrincipals(before: Rights, after: Rights): string[] {
  return [...before.keys()].filter((principal) => principal !== ANONYMOUS && !after.has(principal));
}

/** Returns the users that have lost some or all of their rights. */
export function narrowedUsers(before: Rights, after: Rights): string[] {
  return [...before].flatMap(([principal, rights]) => {
    if (principal === ANONYMOUS || principal.startsWith("account-")) return [];
    const remaining = after.get(principal) ?? [];
    return rights.every((right) => remaining.some((current) => coversRight(current, right)))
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

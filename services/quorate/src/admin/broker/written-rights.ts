import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { readSmallFile } from "@quorate/files";
import { subjectMatches } from "@quorate/transport";
import { CommandError } from "../../terminal/command-error";
import { USERS_FILE, type JwtUsers } from "./operator-files";

/** What each user (`client-app`) or importing account (`account-A`) may do, such as `publish SUBJECT`. */
export type Rights = ReadonlyMap<string, readonly string[]>;

const ANONYMOUS = "connections without credentials";
const SHOWN_MAX = 3;

/**
 * Reads the rights from the files of the last run.
 *
 * @param ownAccount The cluster's account.
 * @returns `undefined` if there are no such files.
 */
export function readWrittenRights(outDir: string, ownAccount: string | undefined): Rights | undefined {
  const [newest] = [USERS_FILE, "permissions.conf", "streams.txt"]
    .map((name) => join(outDir, name))
    .filter((path) => existsSync(path))
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs);
  if (newest === undefined) return undefined;
  const readRights = (path: string): Rights => parseRights(readSmallFile(path).toString(), ownAccount);
  if (!newest.endsWith(USERS_FILE)) return readRights(newest);
  const streams = join(outDir, "streams.txt");
  return new Map([...readJwtRights(newest), ...(existsSync(streams) ? readRights(streams) : [])]);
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
 * Returns the key prefixes whose events each application and account may receive, by its name in `--events`.
 * `undefined` means all events.
 */
export function eventPrefixesByName(rights: Rights | undefined): Map<string, string[] | undefined> {
  const prefixesByName = new Map<string, string[] | undefined>();
  for (const [principal, granted] of rights ?? []) {
    const name = principal === ANONYMOUS ? "" : /^(?:client|admin|account)-(.*)/.exec(principal)?.[1];
    if (name === undefined) continue;
    const events = granted.flatMap(
      (right) => /^subscribe quorate\.[^.]+\.event\.(.*)/.exec(right)?.[1] ?? [],
    );
    prefixesByName.set(name, events.includes(">") ? undefined : events.map(toKeyPrefix));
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
 * Returns the users whose secret is new. A user's inbox is named after its login, so that part of the
 * subjects changes.
 */
export function replacedSecrets(
  before: Rights,
  after: Rights,
): { principal: string; from: string; to: string }[] {
  return [...after].flatMap(([principal, rights]) => {
    if (principal === ANONYMOUS || principal.startsWith("account-")) return [];
    const from = findInbox(before.get(principal) ?? []);
    const to = findInbox(rights);
    return from === undefined || to === undefined || from === to ? [] : [{ principal, from, to }];
  });
}

function findInbox(rights: readonly string[]): string | undefined {
  return rights.flatMap((right) => /^subscribe quorate\.[^.]+(\.inbox\.[^.*]+\.)/.exec(right)?.[1] ?? [])[0];
}

/** Returns a line for each user and account that may do more than before. */
export function describeWidenedRights(before: Rights, after: Rights): string[] {
  const replaced = replacedSecrets(before, after);
  const renamed = (right: string): string =>
    replaced.reduce((text, { from, to }) => text.replace(from, to), right);
  return [...after].flatMap(([principal, rights]) => {
    const earlier = before.get(principal)?.map(renamed);
    if (earlier === undefined) return [`Newly admitted: ${principal}.`];
    const added = rights.filter((right) => !earlier.some((old) => covers(old, right)));
    const omittedText = added.length > SHOWN_MAX ? `, and ${added.length - SHOWN_MAX} more` : "";
    return added.length === 0
      ? []
      : [`Wider rights for ${principal}: ${added.slice(0, SHOWN_MAX).join(", ")}${omittedText}.`];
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
    return rights.every((right) => remaining.some((current) => covers(current, right))) ? [] : [principal];
  });
}

function covers(old: string, right: string): boolean {
  // subjectMatches treats a final > in the subject as one token, which a * would match. So such a right is
  // covered only by another that ends with >.
  return old === right || ((old.endsWith(">") || !right.endsWith(">")) && subjectMatches(old, right));
}

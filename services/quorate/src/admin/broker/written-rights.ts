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
 * @param own The cluster's account.
 * @returns `undefined` if there are no such files.
 */
export function writtenRights(out: string, own: string | undefined): Rights | undefined {
  const [newest] = [USERS_FILE, "permissions.conf", "streams.txt"]
    .map((name) => join(out, name))
    .filter((path) => existsSync(path))
    .sort((one, other) => statSync(other).mtimeMs - statSync(one).mtimeMs);
  if (newest === undefined) return undefined;
  const rightsAt = (path: string): Rights => rightsIn(readSmallFile(path).toString(), own);
  if (!newest.endsWith(USERS_FILE)) return rightsAt(newest);
  const streams = join(out, "streams.txt");
  return new Map([...jwtRightsAt(newest), ...(existsSync(streams) ? rightsAt(streams) : [])]);
}

function jwtRightsAt(path: string): Rights {
  const text = readSmallFile(path).toString();
  try {
    return new Map(
      Object.entries(JSON.parse(text) as JwtUsers).map(([who, { pub, sub }]) => [
        who,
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

function rightsIn(text: string, own: string | undefined): Rights {
  const rights = new Map<string, string[]>();
  const add = (who: string, right: string): void => void rights.getOrInsert(who, []).push(right);
  for (const [, who, block] of text.matchAll(/^ {4}# (.+?): .*\n([^]*?)^ {4}\}/gm))
    for (const [, operation, list] of block!.matchAll(/(publish|subscribe) \{\s+allow: \[([^\]]*)/g))
      for (const [, subject] of list!.matchAll(/"(.*)"/g)) add(who!, `${operation} ${subject}`);
  for (const [, subject, list] of text.matchAll(/stream: "(.*)", accounts: \[(.*)\]/g))
    for (const [, to] of list!.matchAll(/"(.*?)"/g)) add(`account-${to}`, `subscribe ${subject}`);
  for (const [, from, subject] of text.matchAll(/account: "(.*)", subject: "(.*)"/g))
    add(`account-${from}`, `publish ${subject}`);
  for (const [, from, to, subject] of text.matchAll(/^([\w-]+) ([\w-]+) (\S+\.\S+)$/gm)) {
    if (to === own) add(`account-${from}`, `publish ${subject}`);
    else add(`account-${to}`, `subscribe ${subject}`);
  }
  return rights;
}

/** Returns the prefixes that each application and account hears, by its name in `--events`. `undefined`: it hears all changes. */
export function heardIn(rights: Rights | undefined): Map<string, string[] | undefined> {
  const heard = new Map<string, string[] | undefined>();
  for (const [who, all] of rights ?? []) {
    const name = who === ANONYMOUS ? "" : /^(?:client|admin|account)-(.*)/.exec(who)?.[1];
    if (name === undefined) continue;
    const events = all.flatMap((right) => /^subscribe quorate\.[^.]+\.event\.(.*)/.exec(right)?.[1] ?? []);
    heard.set(name, events.includes(">") ? undefined : events.map(prefixOf));
  }
  return heard;
}

/** @param tokens Such as `*.config.>`. A token `%` is an empty part of the key. */
function prefixOf(tokens: string): string {
  const parts = tokens.split(".").slice(1, -1);
  return parts.map((part) => (part === "%" ? "/" : `${part}/`)).join("");
}

/** Returns the users whose secret is new. A user's inbox is named after its login, so that part of the subjects changes. */
export function replacedSecrets(before: Rights, after: Rights): { who: string; from: string; to: string }[] {
  return [...after].flatMap(([who, rights]) => {
    if (who === ANONYMOUS || who.startsWith("account-")) return [];
    const from = inboxIn(before.get(who) ?? []);
    const to = inboxIn(rights);
    return from === undefined || to === undefined || from === to ? [] : [{ who, from, to }];
  });
}

function inboxIn(rights: readonly string[]): string | undefined {
  return rights.flatMap((right) => /^subscribe quorate\.[^.]+(\.inbox\.[^.*]+\.)/.exec(right)?.[1] ?? [])[0];
}

/** Returns a line for each user and account that may do more than before. */
export function widenings(before: Rights, after: Rights): string[] {
  const replaced = replacedSecrets(before, after);
  const renamed = (right: string): string =>
    replaced.reduce((text, { from, to }) => text.replace(from, to), right);
  return [...after].flatMap(([who, rights]) => {
    const earlier = before.get(who)?.map(renamed);
    if (earlier === undefined) return [`Newly admitted: ${who}.`];
    const added = rights.filter((right) => !earlier.some((old) => covers(old, right)));
    const more = added.length > SHOWN_MAX ? `, and ${added.length - SHOWN_MAX} more` : "";
    return added.length === 0
      ? []
      : [`Wider rights for ${who}: ${added.slice(0, SHOWN_MAX).join(", ")}${more}.`];
  });
}

/** Returns the users and accounts that have lost their access. */
export function removals(before: Rights, after: Rights): string[] {
  return [...before.keys()].filter((who) => who !== ANONYMOUS && !after.has(who));
}

/** Returns the users that have lost some or all of their rights. */
export function narrowedUsers(before: Rights, after: Rights): string[] {
  return [...before].flatMap(([who, rights]) => {
    if (who === ANONYMOUS || who.startsWith("account-")) return [];
    const kept = after.get(who) ?? [];
    return rights.every((right) => kept.some((now) => covers(now, right))) ? [] : [who];
  });
}

function covers(old: string, right: string): boolean {
  // To subjectMatches, a final > in the subject is one token, which a * would match.
  return old === right || ((old.endsWith(">") || !right.endsWith(">")) && subjectMatches(old, right));
}

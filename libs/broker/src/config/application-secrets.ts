/**
 * Decides which secrets in the directory of `--nats-clients` give access.
 *
 * Deleting the secret of a removed application would not be enough: operators copy the directory over its older copy at each member, and
 * the file would stay there. So `quorate broker-config` keeps a list beside the secrets, which says of each file whether it is admitted or
 * removed. Only an admitted file gives access, so a list that is missing or older than the secrets lets no removed application in.
 *
 * Only `quorate init` asks the list to admit administrators.
 */
/* eslint-disable quorate/no-blocking-calls -- runs only at the start, in a command, or after the operator has changed the files */
import { readdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { editedText, hasErrorCode, messageOf, printable } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { eventPrefixBytes } from "@quorate/protocol";
import { BrokerAccessError, identityIn } from "@quorate/transport-nats";
import type { BrokerLogin } from "./broker-users";
import { notedPrefixes, secretFilesOf, secretPathOf } from "./credential-files";

/** By the name of the secret's file. */
export type SecretList = ReadonlyMap<string, "admitted" | "removed">;

/** The names that `quorate broker-config --clients` gives to secrets. */
const SECRET = /^(client-.+)\.(?:nkey|password)$/;
const ADMIN_SECRET = /^(admin-.+)\.nkey$/;
const LIST = "applications.txt";
const LIST_LINE =
  /^(admitted|removed)\s+((?:client|admin)-(?:(?!\.(?:nkey|password)\s).)+\.(?:nkey|password))$/;
/** It stands last, so that a list which was copied only in part is noticed. */
const LIST_END = "# Written by `quorate broker-config` for members with --nats-clients.";

/**
 * Writes the list: the secrets of all other applications are removed.
 *
 * @param users The names of all users, such as `client-billing`.
 * @param earlierUsers Those of the last run. Members may still have secrets that were deleted here.
 * @returns The paths of the secrets that are newly removed, and still in `folder`.
 */
export function listApplications(
  folder: string,
  users: readonly string[],
  earlierUsers: readonly string[],
  admitsAdmins = false,
): string[] {
  const before = listIn(textOfList(folder) ?? "");
  const present = filesIn(folder);
  const admitted = users.map((name) => basename(secretPathOf(folder, name)));
  const left = earlierUsers.filter((name) => !users.includes(name)).flatMap(secretFilesOf);
  const files = [...new Set([...before.keys(), ...present, ...left])].filter(
    (file) => SECRET.test(file) || (admitsAdmins && ADMIN_SECRET.test(file)),
  );
  if (files.length === 0) return [];
  const lines = files.map((file) => `${admitted.includes(file) ? "admitted" : "removed"} ${file}`);
  writeFileSync(join(folder, LIST), [...lines.sort(), LIST_END, ""].join("\n"));
  return files
    .filter((file) => present.includes(file) && !admitted.includes(file) && before.get(file) !== "removed")
    .map((file) => join(folder, file));
}

/**
 * Returns the broker's users for the applications whose secrets are in `folder`. There are none if all were removed.
 *
 * @param unlisted Gets each secret of an application that the list doesn't name.
 * @param options `mayBeEmpty`: missing secrets are no error. `list`: used in place of the directory's list.
 * @throws {BrokerAccessError} The directory, the list or a secret can't be read, or the list or the secrets are missing.
 */
export function applicationLogins(
  folder: string,
  unlisted?: (path: string) => void,
  options: { readonly mayBeEmpty?: boolean; readonly list?: SecretList | undefined } = {},
): readonly BrokerLogin[] {
  const present = filesIn(folder);
  const list = options.list ?? readSecretList(folder);
  if (list === undefined && present.some((file) => SECRET.test(file)))
    throw new BrokerAccessError(
      `--nats-clients: ${folder} has no ${LIST}, which says who is admitted and who is removed. Run quorate broker-config --clients, and copy all of credentials/`,
    );
  for (const file of present) if (SECRET.test(file) && !list?.has(file)) unlisted?.(join(folder, file));
  const files = present.filter((file) => list?.get(file) === "admitted");
  const names = new Set(files.flatMap((file) => SECRET.exec(file)?.[1] ?? []));
  const areAllRemoved = list !== undefined && list.size > 0 && ![...list.values()].includes("admitted");
  if (names.size === 0 && !areAllRemoved && options.mayBeEmpty !== true)
    throw new BrokerAccessError(
      `--nats-clients: ${folder} has no secret of an application. Write them with quorate broker-config --clients`,
    );
  const admins = files.flatMap((file): BrokerLogin[] => {
    const name = ADMIN_SECRET.exec(file)?.[1];
    return name === undefined ? [] : [{ name, roles: ["admin"], ...identityIn(join(folder, file)) }];
  });
  const applications = [...names].map((name): BrokerLogin => ({
    name,
    roles: ["client"],
    hears: notedPrefixes(folder, name)?.map(eventPrefixBytes),
    ...identityIn(
      join(
        folder,
        secretFilesOf(name).find((file) => files.includes(file))!,
      ),
    ),
  }));
  return [...applications, ...admins];
}

/** Returns the list in `folder`, if there is one. @throws {BrokerAccessError} It is incomplete or unreadable. */
export function readSecretList(folder: string): SecretList | undefined {
  const text = textOfList(folder);
  if (text?.includes(LIST_END) === false)
    throw new BrokerAccessError(
      `--nats-clients: ${join(folder, LIST)} is incomplete. Copy it again, or run quorate broker-config again`,
    );
  if (text === undefined) return undefined;
  // Another line may admit the application that this one removes.
  const unclear = linesOf(text).find((line) => /removed/i.test(line) && !LIST_LINE.test(line));
  if (unclear !== undefined)
    throw new BrokerAccessError(
      `--nats-clients: ${join(folder, LIST)} has the line "${printable(unclear)}", which is not like "removed client-NAME.nkey". Correct it, or run quorate broker-config again`,
    );
  return listIn(text);
}

/** A file that is named twice is removed if one of its lines says so. */
function listIn(text: string): SecretList {
  const list = new Map<string, "admitted" | "removed">();
  for (const line of linesOf(text)) {
    const [, state, file] = LIST_LINE.exec(line) ?? [];
    if (file !== undefined && list.get(file) !== "removed")
      list.set(file, state === "admitted" ? "admitted" : "removed");
  }
  return list;
}

/** Returns the lines without their comments. */
function linesOf(text: string): string[] {
  return text.split("\n").map((line) => line.replace(/(?:^|\s)#.*/s, "").trim());
}

function textOfList(folder: string): string | undefined {
  const path = join(folder, LIST);
  try {
    return editedText(readSmallFile(path));
  } catch (cause) {
    if (hasErrorCode(cause, ["ENOENT", "ENOTDIR"])) return undefined;
    throw new BrokerAccessError(`--nats-clients: cannot read ${path}: ${messageOf(cause)}`, { cause });
  }
}

function filesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder).sort();
  } catch (cause) {
    throw new BrokerAccessError(`--nats-clients: cannot read the directory: ${messageOf(cause)}`, { cause });
  }
}

/**
 * Decides which secrets in the directory of `--nats-clients` give access.
 *
 * Deleting the secret of a removed application would not be enough: operators copy the directory over its
 * older copy at each member, and the file would stay there. So `quorate broker-config` keeps a list beside
 * the secrets, which says of each file whether it is admitted or removed. Only an admitted file gives access,
 * so a list that is missing or older than the secrets lets no removed application in.
 *
 * Only `quorate init` asks the list to admit administrators.
 */
/* eslint-disable quorate/no-blocking-calls -- runs only at the start, in a command, or after the operator has changed the files */
import { readdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { decodeTextFile, hasErrorCode, messageOf, printable } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { eventPrefixBytes } from "@quorate/protocol";
import { BrokerAccessError, readBrokerIdentity } from "@quorate/transport-nats";
import type { BrokerLogin } from "./broker-users";
import { readEventPrefixes, secretFileNames, findSecretPath } from "./credential-files";

/** The content of `applications.txt`: whether each secret gives access, by the name of its file. */
export type SecretList = ReadonlyMap<string, "admitted" | "removed">;

/** The names that `quorate broker-config --clients` gives to secrets. */
const CLIENT_SECRET_FILE = /^(client-.+)\.(?:nkey|password)$/;
const ADMIN_SECRET_FILE = /^(admin-.+)\.nkey$/;
const LIST_FILE = "applications.txt";
const LIST_LINE =
  /^(admitted|removed)\s+((?:client|admin)-(?:(?!\.(?:nkey|password)\s).)+\.(?:nkey|password))$/;
/** The last line of the list. If it is missing, the list was copied only in part. */
const LIST_END = "# Written by `quorate broker-config` for members with --nats-clients.";

/**
 * Writes `applications.txt`. It admits the secrets of `users`, and marks those of all other applications as
 * removed.
 *
 * @param users The names of all users, such as `client-billing`.
 * @param earlierUsers The users of the previous run. Members may still have secrets that were deleted here.
 * @returns The paths of the secrets that are newly removed, and still in the directory.
 */
export function writeSecretList(
  directory: string,
  users: readonly string[],
  earlierUsers: readonly string[],
  admitsAdmins = false,
): string[] {
  const previousList = parseSecretList(readListText(directory) ?? "");
  const existingFiles = listFiles(directory);
  const admitted = users.map((name) => basename(findSecretPath(directory, name)));
  const removedFiles = earlierUsers.filter((name) => !users.includes(name)).flatMap(secretFileNames);
  const files = [...new Set([...previousList.keys(), ...existingFiles, ...removedFiles])].filter(
    (file) => CLIENT_SECRET_FILE.test(file) || (admitsAdmins && ADMIN_SECRET_FILE.test(file)),
  );
  if (files.length === 0) return [];
  const lines = files.map((file) => `${admitted.includes(file) ? "admitted" : "removed"} ${file}`);
  writeFileSync(join(directory, LIST_FILE), [...lines.sort(), LIST_END, ""].join("\n"));
  return files
    .filter(
      (file) =>
        existingFiles.includes(file) && !admitted.includes(file) && previousList.get(file) !== "removed",
    )
    .map((file) => join(directory, file));
}

/**
 * Returns the broker's users for the applications whose secrets are in `directory`. There are none if all
 * were removed.
 *
 * @param onUnlisted Gets each secret of an application that the list doesn't name.
 * @param options `mayBeEmpty`: missing secrets are no error. `list`: used in place of the directory's list.
 * @throws {BrokerAccessError} The directory, the list or a secret can't be read, or the list or the secrets
 *   are missing.
 */
export function readApplicationLogins(
  directory: string,
  onUnlisted?: (path: string) => void,
  options: { readonly mayBeEmpty?: boolean; readonly list?: SecretList | undefined } = {},
): readonly BrokerLogin[] {
  const existingFiles = listFiles(directory);
  const list = options.list ?? readSecretList(directory);
  if (list === undefined && existingFiles.some((file) => CLIENT_SECRET_FILE.test(file)))
    throw new BrokerAccessError(
      `--nats-clients: ${directory} has no ${LIST_FILE}, which says who is admitted and who is removed. Run quorate broker-config --clients, and copy all of credentials/`,
    );
  for (const file of existingFiles)
    if (CLIENT_SECRET_FILE.test(file) && !list?.has(file)) onUnlisted?.(join(directory, file));
  const files = existingFiles.filter((file) => list?.get(file) === "admitted");
  const names = new Set(files.flatMap((file) => CLIENT_SECRET_FILE.exec(file)?.[1] ?? []));
  const areAllRemoved = list !== undefined && list.size > 0 && ![...list.values()].includes("admitted");
  if (names.size === 0 && !areAllRemoved && options.mayBeEmpty !== true)
    throw new BrokerAccessError(
      `--nats-clients: ${directory} has no secret of an application. Write them with quorate broker-config --clients`,
    );
  const admins = files.flatMap((file): BrokerLogin[] => {
    const name = ADMIN_SECRET_FILE.exec(file)?.[1];
    return name === undefined
      ? []
      : [{ name, roles: ["admin"], ...readBrokerIdentity(join(directory, file)) }];
  });
  const applications = [...names].map((name): BrokerLogin => ({
    name,
    roles: ["client"],
    eventPrefixes: readEventPrefixes(directory, name)?.map(eventPrefixBytes),
    ...readBrokerIdentity(
      join(
        directory,
        secretFileNames(name).find((file) => files.includes(file))!,
      ),
    ),
  }));
  return [...applications, ...admins];
}

/**
 * Returns the list in `directory`, if there is one.
 *
 * @throws {BrokerAccessError} It is incomplete or unreadable.
 */
export function readSecretList(directory: string): SecretList | undefined {
  const text = readListText(directory);
  if (text?.includes(LIST_END) === false)
    throw new BrokerAccessError(
      `--nats-clients: ${join(directory, LIST_FILE)} is incomplete. Copy it again, or run quorate broker-config again`,
    );
  if (text === undefined) return undefined;
  // Another line may admit the application that this one removes.
  const malformedLine = linesWithoutComments(text).find(
    (line) => /removed/i.test(line) && !LIST_LINE.test(line),
  );
  if (malformedLine !== undefined)
    throw new BrokerAccessError(
      `--nats-clients: ${join(directory, LIST_FILE)} has the line "${printable(malformedLine)}", which is not like "removed client-NAME.nkey". Correct it, or run quorate broker-config again`,
    );
  return parseSecretList(text);
}

/**
 * Parses the text of `applications.txt`. A file that is named twice is removed if one of its lines says so.
 */
function parseSecretList(text: string): SecretList {
  const list = new Map<string, "admitted" | "removed">();
  for (const line of linesWithoutComments(text)) {
    const [, state, file] = LIST_LINE.exec(line) ?? [];
    if (file !== undefined && list.get(file) !== "removed")
      list.set(file, state === "admitted" ? "admitted" : "removed");
  }
  return list;
}

/** Returns the lines without their comments. */
function linesWithoutComments(text: string): string[] {
  return text.split("\n").map((line) => line.replace(/(?:^|\s)#.*/s, "").trim());
}

function readListText(directory: string): string | undefined {
  const path = join(directory, LIST_FILE);
  try {
    return decodeTextFile(readSmallFile(path));
  } catch (cause) {
    if (hasErrorCode(cause, ["ENOENT", "ENOTDIR"])) return undefined;
    throw new BrokerAccessError(`--nats-clients: cannot read ${path}: ${messageOf(cause)}`, { cause });
  }
}

function listFiles(directory: string): readonly string[] {
  try {
    return readdirSync(directory).sort();
  } catch (cause) {
    throw new BrokerAccessError(`--nats-clients: cannot read the directory: ${messageOf(cause)}`, { cause });
  }
}

/**
 * Decides which application secrets in the directory of `--nats-clients` give access to the broker.
 *
 * Deleting the secret of a removed application would not be enough: operators copy the directory over its
 * older copy at each member, so the file would stay there. Therefore `quorate broker-config` keeps a list
 * (`applications.txt`) beside the secrets, which marks each file as admitted or removed. Only an admitted
 * file gives access. So a removed application gets no access even if the list is missing or older than the
 * secrets.
 *
 * Only `quorate init` writes a list that also admits administrators.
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

/** Matches the file names that `quorate broker-config --clients` gives to application secrets. */
const CLIENT_SECRET_FILE = /^(client-.+)\.(?:nkey|password)$/;
const ADMIN_SECRET_FILE = /^(admin-.+)\.nkey$/;
const SECRET_LIST_FILE_NAME = "applications.txt";
const SECRET_LIST_LINE_PATTERN =
  /^(admitted|removed)\s+((?:client|admin)-(?:(?!\.(?:nkey|password)\s).)+\.(?:nkey|password))$/;
/** The last line of `applications.txt`. If this line is missing, the file was copied only in part. */
const SECRET_LIST_LAST_LINE = "# Written by `quorate broker-config` for members with --nats-clients.";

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
  const admittedFiles = users.map((name) => basename(findSecretPath(directory, name)));
  const removedFiles = earlierUsers.filter((name) => !users.includes(name)).flatMap(secretFileNames);
  const secretFiles = [...new Set([...previousList.keys(), ...existingFiles, ...removedFiles])].filter(
    (file) => CLIENT_SECRET_FILE.test(file) || (admitsAdmins && ADMIN_SECRET_FILE.test(file)),
  );
  if (secretFiles.length === 0) return [];
  const lines = secretFiles.map((file) => `${admittedFiles.includes(file) ? "admitted" : "removed"} ${file}`);
  writeFileSync(
    join(directory, SECRET_LIST_FILE_NAME),
    [...lines.sort(), SECRET_LIST_LAST_LINE, ""].join("\n"),
  );
  return secretFiles
    .filter(
      (file) =>
        existingFiles.includes(file) && !admittedFiles.includes(file) && previousList.get(file) !== "removed",
    )
    .map((file) => join(directory, file));
}

/**
 * Returns the broker users for the admitted applications whose secrets are in `directory`. The result is
 * empty if all applications were removed.
 *
 * @param onUnlisted Called for each application secret that `applications.txt` doesn't name.
 * @param options With `mayBeEmpty`, a directory without secrets is not an error. `list` replaces the
 *   directory's `applications.txt`.
 * @throws {BrokerAccessError} The directory, the list or a secret can't be read, or the list or the secrets
 *   are missing.
 */
export function readApplicationLogins(
  directory: string,
  onUnlisted?: (path: string) => void,
  options: { readonly mayBeEmpty?: boolean; readonly list?: SecretList | undefined } = {},
): readonly BrokerLogin[] {
  const existingFiles = listFiles(directory);
  const secretList = options.list ?? readSecretList(directory);
  if (secretList === undefined && existingFiles.some((file) => CLIENT_SECRET_FILE.test(file)))
    throw new BrokerAccessError(
      `--nats-clients: ${directory} has no ${SECRET_LIST_FILE_NAME}, which says who is admitted and who is removed. Run quorate broker-config --clients, and copy all of credentials/`,
    );
  for (const file of existingFiles)
    if (CLIENT_SECRET_FILE.test(file) && !secretList?.has(file)) onUnlisted?.(join(directory, file));
  const admittedFiles = existingFiles.filter((file) => secretList?.get(file) === "admitted");
  const applicationNames = new Set(admittedFiles.flatMap((file) => CLIENT_SECRET_FILE.exec(file)?.[1] ?? []));
  const areAllRemoved =
    secretList !== undefined && secretList.size > 0 && ![...secretList.values()].includes("admitted");
  if (applicationNames.size === 0 && !areAllRemoved && options.mayBeEmpty !== true)
    throw new BrokerAccessError(
      `--nats-clients: ${directory} has no secret of an application. Write them with quorate broker-config --clients`,
    );
  const admins = admittedFiles.flatMap((file): BrokerLogin[] => {
    const name = ADMIN_SECRET_FILE.exec(file)?.[1];
    return name === undefined
      ? []
      : [{ name, roles: ["admin"], ...readBrokerIdentity(join(directory, file)) }];
  });
  const applications = [...applicationNames].map((name): BrokerLogin => ({
    name,
    roles: ["client"],
    eventPrefixes: readEventPrefixes(directory, name)?.map(eventPrefixBytes),
    ...readBrokerIdentity(
      join(
        directory,
        secretFileNames(name).find((file) => admittedFiles.includes(file))!,
      ),
    ),
  }));
  return [...applications, ...admins];
}

/**
 * Reads `applications.txt`, the list of admitted and removed secrets. Returns `undefined` if the directory
 * has no such file.
 *
 * @throws {BrokerAccessError} The file is incomplete or unreadable.
 */
export function readSecretList(directory: string): SecretList | undefined {
  const text = readListText(directory);
  if (text?.includes(SECRET_LIST_LAST_LINE) === false)
    throw new BrokerAccessError(
      `--nats-clients: ${join(directory, SECRET_LIST_FILE_NAME)} is incomplete. Copy it again, or run quorate broker-config again`,
    );
  if (text === undefined) return undefined;
  // A malformed "removed" line is an error. If it were ignored, the application that it should remove could
  // keep its access through an "admitted" line.
  const malformedLine = linesWithoutComments(text).find(
    (line) => /removed/i.test(line) && !SECRET_LIST_LINE_PATTERN.test(line),
  );
  if (malformedLine !== undefined)
    throw new BrokerAccessError(
      `--nats-clients: ${join(directory, SECRET_LIST_FILE_NAME)} has the line "${printable(malformedLine)}", which is not like "removed client-NAME.nkey". Correct it, or run quorate broker-config again`,
    );
  return parseSecretList(text);
}

/**
 * Parses the text of `applications.txt`. If a secret file is listed twice, "removed" wins over "admitted".
 */
function parseSecretList(text: string): SecretList {
  const list = new Map<string, "admitted" | "removed">();
  for (const line of linesWithoutComments(text)) {
    const [, state, file] = SECRET_LIST_LINE_PATTERN.exec(line) ?? [];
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
  const path = join(directory, SECRET_LIST_FILE_NAME);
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

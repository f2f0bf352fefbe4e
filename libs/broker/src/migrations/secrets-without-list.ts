// Releases up to 0.2.0 wrote no list beside the secrets of applications. All secrets in such a directory give access. Only the file
// `permissions.conf` beside it shows which of them the last run of `quorate broker-config` left out, and a member needn't have that file.
/* eslint-disable quorate/no-blocking-calls -- runs only at the start, in a command, or after the operator has changed the files */
import { join } from "node:path";
import { editedText } from "@quorate/base";
import { readSmallFile } from "@quorate/files";

/** Returns those of the users `names` that are known to be left out. */
export function leftOutWithoutList(folder: string, names: readonly string[]): string[] {
  try {
    const permissions = editedText(readSmallFile(join(folder, "..", "permissions.conf")));
    return names.filter((name) => !permissions.includes(`# ${name}: `));
  } catch {
    return [];
  }
}

import { resolve } from "node:path";
import { shellWord, commandName, flagOf } from "../../terminal/command-name";
import type { Layout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

/** Returns the commands that restore the other members of a cluster of `quorate member`. */
export function commandsForOthers(flags: RestoreFlags, { members }: Pick<Layout, "members">): string[] {
  const { name, layout, dataDir, s3Files: _files, initialAdvertisePeerUrls: _own, ...others } = flags;
  if (layout !== "member") return [];
  const words = wordsOf({ ...others, ...(flags.sameMembers === true && { initialCluster: undefined }) });
  const isDefault = dataDir === resolve(`${name}.quorate`);
  const place = isDefault ? [] : ["--data-dir", dataDir];
  return members
    .filter((member) => member.name !== name)
    .map((member) =>
      [commandName(), "restore", ...[...words, "--name", member.name, ...place].map(shellWord)].join(" "),
    );
}

/** Returns flags as the words of a command line. */
export function wordsOf(flags: object): string[] {
  return Object.entries(flags).flatMap(([flag, value]) =>
    value === undefined ? [] : value === true ? [flagOf(flag)] : [flagOf(flag), String(value)],
  );
}

import { resolve } from "node:path";
import { shellWord, commandName, flagOf } from "../../terminal/command-name";
import type { Layout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

/**
 * Returns the commands that restore the other members of a cluster of `quorate member`. They name the backup, because a newer one may come
 * in the meantime.
 */
export function commandsForOthers(
  flags: RestoreFlags,
  { members }: Pick<Layout, "members">,
  backup: string,
): string[] {
  const { name, layout, dataDir, initialAdvertisePeerUrls: _own, ...others } = flags;
  if (layout !== "member") return [];
  const isNamed = flags.toRevision !== undefined || flags.toTime !== undefined;
  const same = { ...others, ...(isNamed ? {} : { backup }) };
  const words = Object.entries(same).flatMap(([flag, value]) => {
    const written = flagOf(flag);
    if (value === undefined || (flag === "initialCluster" && flags.sameMembers === true)) return [];
    return value === true ? [written] : [written, String(value)];
  });
  const isDefault = dataDir === resolve(`${name}.quorate`);
  const place = isDefault ? [] : ["--data-dir", dataDir];
  return members
    .filter((member) => member.name !== name)
    .map((member) =>
      [commandName(), "restore", ...[...words, "--name", member.name, ...place].map(shellWord)].join(" "),
    );
}

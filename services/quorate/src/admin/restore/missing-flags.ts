import { usageError } from "../../terminal/command-error";
import { commandName, flagOf } from "../../terminal/command-name";
import { DATA_DIR_DEFAULT } from "../../connection/cluster-file";
import type { RestoreFlags } from "./restore-flags";

/** The restore flags as given on the command line, before defaults are derived for the missing flags. */
export type GivenRestoreFlags = Partial<RestoreFlags> & Pick<RestoreFlags, "layout">;

/** For each value of `--layout`, the flags that have no default and can't be derived. */
const REQUIRED_FLAGS: Readonly<Record<string, readonly (keyof RestoreFlags)[]>> = {
  "raft-node": ["from", "dataDir", "name", "cluster", "initialCluster"],
};

/**
 * Fills in defaults for the missing flags.
 *
 * @throws {CommandError} Required flags are missing. The error names all of them.
 */
export function completeRestoreFlags(flags: GivenRestoreFlags): RestoreFlags {
  const hasOtherMembers = flags.layout === "member" && (flags.initialCluster?.split(",").length ?? 1) > 1;
  const requiredFlags = [
    ...(REQUIRED_FLAGS[flags.layout] ?? ["from"]),
    // All members of the new cluster need the same token, so a token can't be generated here.
    ...(hasOtherMembers ? (["name", "initialClusterToken"] as const) : []),
  ];
  if (flags.sameMembers === true && (flags.layout !== "member" || flags.initialCluster !== undefined))
    throw usageError("--same-members stands in place of --initial-cluster, and is only for --layout member.");
  if (requiredFlags.join() === "from" && !flags.from)
    throw usageError(
      `Say where the backups are: --from DIRECTORY, or --from s3://BUCKET/PREFIX. \`${commandName()} restore --help\` has examples.`,
    );
  const missingFlags = requiredFlags.filter((flag) => (flags[flag] ?? "") === "").map(flagOf);
  if (missingFlags.length > 0)
    throw usageError(
      `restore with --layout ${flags.layout} also needs ${missingFlags.join(", ")}. See the examples of \`restore --help\`.`,
    );
  const { from = "", name = "default", layout } = flags;
  const dataDir = flags.dataDir ?? (layout === "dev" ? DATA_DIR_DEFAULT : `${name}.quorate`);
  return { ...flags, from, dataDir };
}

/**
 * Fills in the flags from the members that the backed-up cluster had.
 *
 * @param initialCluster Those members, in the form of `--initial-cluster`.
 * @throws {CommandError} There were several members, and `--name` or `--initial-cluster-token` is missing.
 */
export function withFormerMembers(flags: RestoreFlags, initialCluster: string): RestoreFlags {
  const memberNames = [...new Set(initialCluster.split(",").map((part) => part.slice(0, part.indexOf("="))))];
  const [firstName] = memberNames;
  const name = flags.name ?? (memberNames.length === 1 ? firstName : undefined);
  if (name === undefined || !memberNames.includes(name))
    throw usageError(
      `The members at the time of the backup were ${memberNames.join(", ")}. Say with --name which one this is.`,
    );
  if (memberNames.length > 1 && flags.initialClusterToken === undefined)
    throw usageError(
      "The new cluster needs a name, the same for all members: --initial-cluster-token NAME. It may be the former name.",
    );
  return { ...flags, name, initialCluster };
}

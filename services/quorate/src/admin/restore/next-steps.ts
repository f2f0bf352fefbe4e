/**
 * The instructions that are printed after `quorate restore`. Only one member is restored. The others start
 * empty, and get their data from it.
 */
import { hexId, printable } from "@quorate/base";
import { shellQuote } from "../../terminal/command-name";
import type { RestoreLayout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

type Flags = Pick<RestoreFlags, "layout" | "initialCluster" | "clusterId">;
type Members = Pick<
  RestoreLayout,
  "cluster" | "clusterId" | "members" | "memberDirectories" | "startCommand"
>;

/**
 * Returns the instructions for starting the restored cluster.
 *
 * @param unit The member's systemd unit, if `quorate init` has set this machine up.
 */
export function nextSteps(flags: Flags, layout: Members, unit: string | undefined): string {
  const { members, memberDirectories, startCommand } = layout;
  const isRestored = ({ id }: Members["members"][number]): boolean =>
    memberDirectories.some(({ memberId }) => memberId === id);
  const systemctlCommand = (name: string): string => `systemctl enable --now ${unit} backup-agent@${name}`;
  const startText = `Start it:\n  ${printable(unit === undefined ? startCommand : systemctlCommand(members.find(isRestored)!.name))}\n`;
  const others = members.filter((member) => !isRestored(member)).map(({ name }) => name);
  if (others.length === 0) return startText;
  const how = unit === undefined ? "with these flags" : "with its name for NAME";
  const line = unit === undefined ? flagsOfOthers(flags, layout) : systemctlCommand("NAME");
  return (
    `${startText}Then start ${printable(others.join(", "))} with empty data directories. They get their data from this member. Start each ${how}:\n` +
    `  ${printable(line)}\n`
  );
}

/** Returns the flags from which the other members derive the same ids that the restore has given them. */
function flagsOfOthers({ layout, initialCluster = "", clusterId }: Flags, restored: Members): string {
  const name = layout === "member" ? "--initial-cluster-token" : "--cluster";
  const args = [
    name,
    restored.cluster,
    "--initial-cluster",
    initialCluster,
    "--initial-cluster-state",
    "new",
  ];
  const id = clusterId === undefined ? [] : ["--cluster-id", hexId(restored.clusterId)];
  return [...args, ...id].map(shellQuote).join(" ");
}

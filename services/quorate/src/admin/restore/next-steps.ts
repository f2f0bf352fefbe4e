/**
 * The instructions that are printed after `quorate restore`. Only one member is restored. The others start
 * empty, and get their data from it.
 */
import { hexId, printable } from "@quorate/base";
import { shellQuote } from "../../terminal/command-name";
import type { RestoreLayout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

type NextStepsFlags = Pick<RestoreFlags, "layout" | "initialCluster" | "clusterId">;
type RestoredCluster = Pick<
  RestoreLayout,
  "cluster" | "clusterId" | "members" | "memberDirectories" | "startCommand"
>;

/**
 * Returns the instructions for starting the restored cluster.
 *
 * @param systemdUnit The member's systemd unit, if `quorate init` has set this machine up.
 */
export function nextSteps(
  flags: NextStepsFlags,
  layout: RestoredCluster,
  systemdUnit: string | undefined,
): string {
  const { members, memberDirectories, startCommand } = layout;
  const isRestoredMember = ({ id }: RestoredCluster["members"][number]): boolean =>
    memberDirectories.some(({ memberId }) => memberId === id);
  const systemctlCommand = (name: string): string =>
    `systemctl enable --now ${systemdUnit} backup-agent@${name}`;
  const startText = `Start it:\n  ${printable(systemdUnit === undefined ? startCommand : systemctlCommand(members.find(isRestoredMember)!.name))}\n`;
  const otherMemberNames = members.filter((member) => !isRestoredMember(member)).map(({ name }) => name);
  if (otherMemberNames.length === 0) return startText;
  const howToStartText = systemdUnit === undefined ? "with these flags" : "with its name for NAME";
  const otherMembersStartLine =
    systemdUnit === undefined ? flagsForOtherMembers(flags, layout) : systemctlCommand("NAME");
  return (
    `${startText}Then start ${printable(otherMemberNames.join(", "))} with empty data directories. They get their data from this member. Start each ${howToStartText}:\n` +
    `  ${printable(otherMembersStartLine)}\n`
  );
}

/**
 * Returns the flags for starting the other members. From these flags, the members derive the same ids that
 * the restore has assigned to them.
 */
function flagsForOtherMembers(
  { layout, initialCluster = "", clusterId }: NextStepsFlags,
  restoredCluster: RestoredCluster,
): string {
  const clusterNameFlag = layout === "member" ? "--initial-cluster-token" : "--cluster";
  const args = [
    clusterNameFlag,
    restoredCluster.cluster,
    "--initial-cluster",
    initialCluster,
    "--initial-cluster-state",
    "new",
  ];
  const clusterIdArgs = clusterId === undefined ? [] : ["--cluster-id", hexId(restoredCluster.clusterId)];
  return [...args, ...clusterIdArgs].map(shellQuote).join(" ");
}

/** Says how to go on after `quorate restore`. Only one member is restored. The others start empty, and get their data from it. */
import { hexId, printable } from "@quorate/base";
import { shellWord } from "../../terminal/command-name";
import type { Layout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

type Flags = Pick<RestoreFlags, "layout" | "initialCluster" | "clusterId">;
type Members = Pick<Layout, "cluster" | "clusterId" | "members" | "places" | "next">;

/** @param unit The member's systemd unit, if `quorate init` has set this machine up. */
export function nextSteps(flags: Flags, layout: Members, unit: string | undefined): string {
  const { members, places, next } = layout;
  const isRestored = ({ id }: Members["members"][number]): boolean =>
    places.some(({ memberId }) => memberId === id);
  const startOf = (name: string): string => `systemctl enable --now ${unit} backup-agent@${name}`;
  const own = `Start it:\n  ${printable(unit === undefined ? next : startOf(members.find(isRestored)!.name))}\n`;
  const others = members.filter((member) => !isRestored(member)).map(({ name }) => name);
  if (others.length === 0) return own;
  const [how, line] =
    unit === undefined
      ? ["with these flags", flagsOfOthers(flags, layout)]
      : ["with its name for NAME", startOf("NAME")];
  return (
    `${own}Then start ${printable(others.join(", "))} with empty data directories. They get their data from this member. Start each ${how}:\n` +
    `  ${printable(line)}\n`
  );
}

/** The flags from which a member derives the ids that the restore has given it. */
function flagsOfOthers({ layout, initialCluster = "", clusterId }: Flags, restored: Members): string {
  const name = layout === "member" ? "--initial-cluster-token" : "--cluster";
  const words = [
    name,
    restored.cluster,
    "--initial-cluster",
    initialCluster,
    "--initial-cluster-state",
    "new",
  ];
  const id = clusterId === undefined ? [] : ["--cluster-id", hexId(restored.clusterId)];
  return [...words, ...id].map(shellWord).join(" ");
}

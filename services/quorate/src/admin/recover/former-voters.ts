import { anchorOf, type DataPlace } from "@quorate/member-folder";
import { readExpectedVoters, writeExpectedVoters } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";

/** Notes the number of voters that the recovered cluster should get back. */
export function noteFormerVoters(place: DataPlace, clusterId: bigint, voters: number): void {
  // An earlier recovery may not have got its voters back yet. Its cluster must go on missing them if this one fails.
  const earlier = expectedIn(place);
  const clusterIds = earlier === undefined ? [clusterId] : [clusterId, anchorOf(place.nodeDir)!.clusterId];
  writeExpectedVoters(place.folder, clusterIds, Math.max(voters, earlier ?? 0));
}

/** `quorate recover --voters`: changes the number that a recovered member waits for. @returns The text to print. */
export function expectVoters(places: readonly DataPlace[], voters: number, isDryRun: boolean): string {
  const place = places.find((one) => expectedIn(one) !== undefined);
  if (place === undefined)
    throw new CommandError(
      "No member here waits for voters, so nothing was changed. Give --voters after a recovery, at the member that `quorate doctor` names.",
    );
  const change = `${voters} ${voters === 1 ? "voter" : "voters"}, in place of ${expectedIn(place)}`;
  if (isDryRun) return `Without --dry-run, the cluster would count as whole with ${change}.`;
  writeExpectedVoters(place.folder, [anchorOf(place.nodeDir)!.clusterId], voters);
  return `The cluster now counts as whole with ${change}.`;
}

function expectedIn({ folder, nodeDir }: DataPlace): number | undefined {
  return readExpectedVoters(folder, anchorOf(nodeDir)?.clusterId);
}

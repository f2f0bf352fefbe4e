import { readAnchor, type DataDirectoryHandle } from "@quorate/member-directory";
import { readExpectedVoters, writeExpectedVoters } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";

/** Records the number of voters that the recovered cluster should get back. */
export function recordFormerVoters(
  dataDir: DataDirectoryHandle,
  clusterId: bigint,
  voterCount: number,
): void {
  // An earlier recovery may have created a cluster that still waits for voters. Store the count under that
  // cluster's id too. Then its missing voters are still reported if this recovery fails.
  const earlierVoterCount = expectedVoterCount(dataDir);
  const clusterIds =
    earlierVoterCount === undefined ? [clusterId] : [clusterId, readAnchor(dataDir.nodeDir)!.clusterId];
  writeExpectedVoters(dataDir.directory, clusterIds, Math.max(voterCount, earlierVoterCount ?? 0));
}

/**
 * `quorate recover --voters`: changes how many voters a recovered cluster must regain before it counts as
 * complete.
 *
 * @returns The text to print.
 */
export function setExpectedVoters(
  dataDirs: readonly DataDirectoryHandle[],
  voterCount: number,
  isDryRun: boolean,
): string {
  const dataDir = dataDirs.find((candidate) => expectedVoterCount(candidate) !== undefined);
  if (dataDir === undefined)
    throw new CommandError(
      "No member here waits for voters, so nothing was changed. Give --voters after a recovery, at the member that `quorate doctor` names.",
    );
  const changeText = `${voterCount} ${voterCount === 1 ? "voter" : "voters"}, in place of ${expectedVoterCount(dataDir)}`;
  if (isDryRun) return `Without --dry-run, the cluster would count as whole with ${changeText}.`;
  writeExpectedVoters(dataDir.directory, [readAnchor(dataDir.nodeDir)!.clusterId], voterCount);
  return `The cluster now counts as whole with ${changeText}.`;
}

function expectedVoterCount({ directory, nodeDir }: DataDirectoryHandle): number | undefined {
  return readExpectedVoters(directory, readAnchor(nodeDir)?.clusterId);
}
